// A database server: SQLite with its ordinary file layer, behind a socket. It serves one connection at a time.
// Each line is SQL. The answer is a line for each row, and then `ok` or `error: REASON`.

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "sqlite3.h"

// WASI preview 1 has no `bind`: the host opens the socket.
enum { LISTENER = 3 };

static int send_row(void *connection, int count, char **values, char **names) {
    (void)names;
    for (int column = 0; column < count; column++) {
        const char *value = values[column] ? values[column] : "";
        if (dprintf(*(int *)connection, "%s%c", value, column + 1 < count ? '|' : '\n') < 0) {
            return 1;
        }
    }
    return 0;
}

static void serve(sqlite3 *database, int connection) {
    FILE *input = fdopen(connection, "r");
    if (!input) {
        close(connection);
        return;
    }
    char *line = NULL;
    size_t capacity = 0;
    ssize_t length;
    // A line without its end may be half a statement.
    while ((length = getline(&line, &capacity, input)) > 0 && line[length - 1] == '\n') {
        if (sqlite3_exec(database, line, send_row, &connection, NULL) == SQLITE_OK) {
            dprintf(connection, "ok\n");
        } else {
            dprintf(connection, "error: %s\n", sqlite3_errmsg(database));
        }
    }
    if (!sqlite3_get_autocommit(database)) {
        sqlite3_exec(database, "ROLLBACK", NULL, NULL, NULL);
    }
    free(line);
    fclose(input);
}

int main(void) {
    // On WASI, SQLite's lock is a directory, which stays if a process is ended within a transaction.
    rmdir("/data.db.lock");
    sqlite3 *database;
    if (sqlite3_open("/data.db", &database) != SQLITE_OK) {
        fprintf(stderr, "/data.db: %s\n", sqlite3_errmsg(database));
        return 1;
    }
    // Some hosts open the listener with O_NONBLOCK.
    fcntl(LISTENER, F_SETFL, 0);
    for (;;) {
        struct sockaddr_storage client;
        socklen_t size = sizeof client;
        int connection = accept(LISTENER, (struct sockaddr *)&client, &size);
        if (connection < 0) {
            perror("accept");
            return 1;
        }
        serve(database, connection);
    }
}
