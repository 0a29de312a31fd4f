// Serves the files of the console, and the OpenAPI document. They hold no data: the page uses the
// same routes and tokens as every other client.

#include "server/frontend/http/answer.h"
#include "server/frontend/http/console_files.h"
#include "server/frontend/http/routes.h"

// The page may load its own files and call its own node. Trusted Types without a policy make the
// browser refuse every attempt to turn a string into markup or code.
static const char SECURITY_POLICY[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

// Parameters are ignored, because links often carry some.
int http_console(struct http *http, struct http_request *request)
{
    for (size_t i = 0; i < CONSOLE_FILES_COUNT; i++) {
        const struct console_file *file = &CONSOLE_FILES[i];
        if (bytes_are(request->target.raw_path, file->path)) {
            http_add_header(http, "Content-Security-Policy", bytes_of_text(SECURITY_POLICY));
            http_add_header(http, "Cross-Origin-Opener-Policy", bytes_of_text("same-origin"));
            http_answer(http, 200, file->type, file->content);
            return 0;
        }
    }
    return http_answer_problem(http, &HTTP_NOT_FOUND,
                               "the console has no such file: open / in a browser");
}
