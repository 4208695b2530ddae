// SPDX-License-Identifier: Apache-2.0
// The system's Chromium, which contacts nothing by itself.
import { execFileSync } from 'node:child_process';
import { chromium } from 'playwright-core';

export const launch = () => chromium.launch({ executablePath: execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim(),
    args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync'] });
