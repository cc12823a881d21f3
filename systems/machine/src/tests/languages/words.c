// Counts the words of requests, with C's library.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define IMPORT(name) __attribute__((import_module("onefold"), import_name(#name)))
#define EXPORT(name) __attribute__((export_name(#name)))

IMPORT(event) void event(int offset, void *to, int length);
IMPORT(send) void reply(long long client, const void *bytes, int length);

static int words;

EXPORT(init) void init(void) {
    printf("begun at %lld", (long long)time(NULL));
    printf(" with %s\n", getenv("HOME") ? "a home" : "no home");
    fprintf(stderr, "%s\n", fopen("/etc/passwd", "r") ? "there are files" : "there are no files");
}

EXPORT(handle) void handle(int kind, long long client, int length) {
    char *request = malloc(length + 1), answer[100];
    event(0, request, length);
    request[length] = 0;
    for (char *word = strtok(request, " "); word; word = strtok(NULL, " ")) words++;
    free(request);
    reply(client, answer, snprintf(answer, sizeof answer, "%d words, %.2f pages", words, words / 300.0));
}
