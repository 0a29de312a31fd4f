#include "server/frontend/http/subscription_name.h"

#include "server/frontend/http/answer.h"

int http_subscription_name_read(struct http *http, const struct http_request *request,
                                struct http_subscription_name *name_out)
{
    struct buffer name = {0};
    struct reason reason;
    int err = http_percent_decode(request->rest, false, &name);
    if (err == ERR_INVALID) {
        err = http_answer_problem(http, &HTTP_BAD_REQUEST, "the path has a wrong %%: write %%25");
    } else if (err == 0 && !subscription_name_is_valid(buffer_bytes(&name), &reason)) {
        err = http_answer_problem(http, &HTTP_BAD_REQUEST, "%s", reason.text);
    } else if (err == 0) {
        memcpy(name_out->bytes, name.data, name.length);
        name_out->length = name.length;
    }
    buffer_deinit(&name);
    return err;
}
