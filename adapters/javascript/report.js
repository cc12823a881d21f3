// Writes an exception that nothing has caught into the service's log.

/** @param {unknown} error */
export function report(error) {
  console.error(error instanceof Error ? `${error}\n${error.stack}` : error);
}
