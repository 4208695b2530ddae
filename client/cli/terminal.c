// SPDX-License-Identifier: Apache-2.0
#include "client/cli/terminal.h"

#include <termios.h>
#include <unistd.h>

bool terminal_keep_output(bool keeps) {
    struct termios modes;
    if (tcgetpgrp(STDOUT_FILENO) != getpgrp() || tcgetattr(STDOUT_FILENO, &modes) != 0)
        return false;
    bool keeps_now = modes.c_lflag & NOFLSH;
    if (keeps_now == keeps)
        return false;
    modes.c_lflag ^= NOFLSH;
    return tcsetattr(STDOUT_FILENO, TCSANOW, &modes) == 0;
}
