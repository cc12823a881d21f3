// A web server that counts its visitors, and greets them with the variable GREETING.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

// WASI preview 1 has no bind: the host opens the socket.
enum { LISTENER = 3 };

int main(void) {
    const char *greeting = getenv("GREETING");
    if (!greeting) greeting = "Hello";

    for (unsigned visitor = 1;; visitor++) {
        struct sockaddr_storage address;
        socklen_t length = sizeof address;
        int client = accept(LISTENER, (struct sockaddr *)&address, &length);
        FILE *request = client < 0 ? NULL : fdopen(client, "r");
        if (!request) {
            perror("accept");
            return 1;
        }
        // The request's headers end with an empty line.
        char line[1024];
        while (fgets(line, sizeof line, request) && strcmp(line, "\r\n") != 0) {}
        dprintf(client, "HTTP/1.0 200 OK\r\n\r\n%s, visitor %u\n", greeting, visitor);
        fclose(request);
    }
}
