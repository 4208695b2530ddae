// SPDX-License-Identifier: Apache-2.0
/*
 * The library in C++: handles that close themselves, and errors as exceptions. It prints the square of the
 * number in each message, until SIGTERM or SIGINT.
 *
 * An exception that unwinds past a message frees it, which counts as a failed attempt: the message comes
 * again after a back-off. Never let an exception leave a callback of the library.
 *
 *     c++ -o handles handles.cpp $(pkg-config --cflags --libs mailroom)
 *     handles MAILBOX
 */
#include <mailroom.h>

#include <csignal>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>

namespace {

struct Close {
    void operator()(mr_client *client) const { mr_client_close(client, 5000, nullptr); }
    void operator()(mr_consumer *consumer) const { mr_consumer_close(consumer, 5000, nullptr); }
    void operator()(mr_message *message) const { mr_message_free(message); }
};
using Client = std::unique_ptr<mr_client, Close>;
using Consumer = std::unique_ptr<mr_consumer, Close>; // must end before its Client
using Message = std::unique_ptr<mr_message, Close>;

Client open_client() {
    mr_client *client;
    mr_error error;
    if (mr_client_open(nullptr, &client, &error) != MR_OK)
        throw std::runtime_error(error.text);
    return Client(client);
}

Consumer open_consumer(const Client &client, const char *mailbox) {
    mr_consumer *consumer;
    mr_error error;
    if (mr_mailbox_ensure(client.get(), mailbox, nullptr, MR_TIMEOUT_DEFAULT, &error) != MR_OK ||
        mr_consumer_open(client.get(), mailbox, nullptr, MR_TIMEOUT_DEFAULT, &consumer, &error) != MR_OK)
        throw std::runtime_error(error.text);
    return Consumer(consumer);
}

// Empty if no message has arrived in time.
Message next(const Consumer &consumer, int64_t timeout_ms) {
    mr_message *message;
    mr_error error;
    int code = mr_consumer_next(consumer.get(), timeout_ms, &message, &error);
    if (code != MR_OK && code != MR_ETIMEOUT)
        throw std::runtime_error(error.text);
    return Message(code == MR_OK ? message : nullptr);
}

// Replace this with the work of your program. std::stoi throws if the text is no number.
void work(Message job) {
    size_t size;
    auto payload = static_cast<const char *>(mr_message_payload(job.get(), &size));
    long long number = std::stoi(std::string(payload, payload + size));
    std::cout << number * number << std::endl;
    mr_ack(job.get());
}

volatile std::sig_atomic_t stop;

void consume(const char *mailbox) {
    Client client = open_client();
    Consumer consumer = open_consumer(client, mailbox);
    while (!stop) {
        Message job = next(consumer, 200);
        try {
            if (job)
                work(std::move(job));
        } catch (const std::exception &failure) {
            std::cerr << "job failed: " << failure.what() << '\n';
        }
    }
}

} // namespace

int main(int argc, char **argv) {
    if (argc != 2) {
        std::cerr << "usage: handles MAILBOX\n";
        return 2;
    }
    for (int number : {SIGTERM, SIGINT})
        std::signal(number, [](int) { stop = 1; });
    try {
        consume(argv[1]);
    } catch (const std::exception &failure) {
        std::cerr << failure.what() << '\n';
        return 1;
    }
}
