/* QuickJS as a service: it evaluates each line of a connection, and answers with the result.
 *
 * With -DEVENTS it exports `handle` and runs as it is. Otherwise it has a `main`, and is rewritten so that its
 * stack can be saved. Scripts can print in both, so every call of the interpreter is one that might block. */

#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "quickjs.h"

static char line[4096];

static JSValue print(JSContext *context, JSValue self, int count, JSValue *arguments) {
    const char *text = JS_ToCString(context, arguments[0]);
    puts(text);
    JS_FreeCString(context, text);
    return JS_UNDEFINED;
}

/* Replaces the line by its result, and returns the length of that. */
static int evaluate(int length) {
    JSRuntime *runtime = JS_NewRuntime();
    JSContext *context = JS_NewContext(runtime);
    JSValue global = JS_GetGlobalObject(context);
    JS_SetPropertyStr(context, global, "print", JS_NewCFunction(context, print, "print", 1));
    line[length] = 0;
    JSValue result = JS_Eval(context, line, length, "line", JS_EVAL_TYPE_GLOBAL);
    const char *text = JS_ToCString(context, result);
    length = snprintf(line, sizeof line, "%.100s\n", text ? text : "error");
    JS_FreeCString(context, text);
    JS_FreeValue(context, result);
    JS_FreeValue(context, global);
    JS_FreeContext(context);
    JS_FreeRuntime(runtime);
    return length;
}

#ifdef EVENTS

#define IMPORT(name) __attribute__((import_module("onefold"), import_name(#name)))
IMPORT(event) void copy_event(int offset, void *to, int length);
IMPORT(send) void answer(long long client, const void *bytes, int length);

enum { DATA = 3 };

__attribute__((export_name("handle"))) void handle(int event, long long client, int length) {
    if (event == DATA && length < (int)sizeof line) {
        copy_event(0, line, length);
        answer(client, line, evaluate(length));
    }
}

#else

enum { LISTENER = 3 };

int main(void) {
    for (;;) {
        struct sockaddr address;
        socklen_t address_length = sizeof address;
        int client = accept(LISTENER, &address, &address_length);
        int length;
        while ((length = read(client, line, sizeof line - 1)) > 0) {
            write(client, line, evaluate(length));
        }
        close(client);
    }
}

#endif
