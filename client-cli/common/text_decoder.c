// Which encoding it is, the first line tells at the latest: nobody waits for less. UTF-16 without
// a mark is taken for that only if all of the first line is, its end included: other bytes with
// zeros in them are somebody's data.

#include "client-cli/common/text_decoder.h"

#include <errno.h>

enum { SEARCHED_BYTES = 4096, OUTPUT_BYTES = 64 * 1024 };

// Of a file without any line end: a few zeros are no text.
enum { UTF16_BYTES_MIN = 8 };

int text_decoder_init(struct text_decoder *decoder, const char *encoding, struct reason *reason)
{
    *decoder = (struct text_decoder){.encoding = encoding, .form = TEXT_UNDECIDED};
    if (!encoding) {
        return 0;
    }
    if (strcmp(encoding, "binary") == 0) {
        decoder->form = TEXT_PLAIN;
        return 0;
    }
    decoder->converter = iconv_open("UTF-8", encoding);
    if (decoder->converter == (iconv_t)-1) {
        decoder->form = TEXT_PLAIN;
        return reason_set(reason, ERR_INVALID,
                          "'%s' is not an encoding that this system knows; `iconv -l' lists them",
                          encoding);
    }
    decoder->form = TEXT_CONVERTED;
    return 0;
}

void text_decoder_deinit(struct text_decoder *decoder)
{
    if (decoder->form == TEXT_CONVERTED) {
        iconv_close(decoder->converter);
    }
    buffer_deinit(&decoder->input);
    decoder->form = TEXT_PLAIN;
}

static bool begins_with(struct bytes text, const char *mark, size_t length)
{
    return text.length >= length && memcmp(text.data, mark, length) == 0;
}

// Whether every other byte is zero up to the end of the line, and no other one. `zero` is where
// the first is: 1 in UTF-16LE, 0 in UTF-16BE.
static bool is_utf16(struct bytes text, size_t zero)
{
    for (size_t i = 0; i < text.length; i++) {
        if ((text.data[i] == 0) != (i % 2 == zero)) {
            return false;
        }
        if (text.data[i] == '\n') {
            return zero == 0 || (i + 1 < text.length && text.data[i + 1] == 0);
        }
    }
    return text.length >= UTF16_BYTES_MIN && text.length % 2 == 0;
}

// The name of the encoding, and how many bytes its mark has; NULL: no other than UTF-8.
static const char *recognise(struct bytes text, size_t *mark_out)
{
    static const struct {
        const char *mark;
        size_t length;
        const char *encoding;
    } marks[] = {
        {"\xef\xbb\xbf", 3, NULL},       {"\xff\xfe\0\0", 4, "UTF-32LE"},
        {"\0\0\xfe\xff", 4, "UTF-32BE"}, {"\xff\xfe", 2, "UTF-16LE"},
        {"\xfe\xff", 2, "UTF-16BE"},
    };
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        if (begins_with(text, marks[i].mark, marks[i].length)) {
            *mark_out = marks[i].length;
            return marks[i].encoding;
        }
    }
    *mark_out = 0;
    return is_utf16(text, 1) ? "UTF-16LE" : is_utf16(text, 0) ? "UTF-16BE" : NULL;
}

static int decide(struct text_decoder *decoder, struct reason *reason)
{
    size_t mark;
    const char *encoding = recognise(buffer_bytes(&decoder->input), &mark);
    buffer_consume(&decoder->input, mark);
    if (!encoding) {
        decoder->form = TEXT_PLAIN;
        return 0;
    }
    struct buffer input = decoder->input;
    int err = text_decoder_init(decoder, encoding, reason);
    decoder->input = input;
    decoder->has_begun = true;
    return err;
}

// iconv passes the mark on when the name of the encoding gives the byte order, and for UTF-8.
static void drop_byte_order_mark(struct text_decoder *decoder, struct buffer *out, size_t start)
{
    enum { MARK_BYTES = 3 };
    if (decoder->has_begun || out->length == start) {
        return;
    }
    decoder->has_begun = true;
    uint8_t *text = out->data + start;
    if (begins_with(bytes_of(text, out->length - start), "\xef\xbb\xbf", MARK_BYTES)) {
        out->length -= MARK_BYTES;
        memmove(text, text + MARK_BYTES, out->length - start);
    }
}

static int convert(struct text_decoder *decoder, bool is_last, struct buffer *out,
                   struct reason *reason)
{
    struct buffer *input = &decoder->input;
    char *in = (char *)input->data;
    size_t in_left = input->length;
    size_t start = out->length;
    int why = in_left > 0 ? E2BIG : 0;
    while (why == E2BIG) {
        if (buffer_reserve(out, OUTPUT_BYTES) != 0) {
            return ERR_MEMORY;
        }
        char *to = (char *)out->data + out->length;
        size_t out_left = OUTPUT_BYTES;
        why = iconv(decoder->converter, &in, &in_left, &to, &out_left) == (size_t)-1 ? errno : 0;
        out->length += OUTPUT_BYTES - out_left;
    }
    if (why == 0 && is_last && buffer_reserve(out, OUTPUT_BYTES) == 0) {
        // A letter that an accent could have followed.
        char *to = (char *)out->data + out->length;
        size_t out_left = OUTPUT_BYTES;
        (void)iconv(decoder->converter, NULL, NULL, &to, &out_left);
        out->length += OUTPUT_BYTES - out_left;
    }
    drop_byte_order_mark(decoder, out, start);
    buffer_consume(input, input->length - in_left);
    if (why == EILSEQ || (why == EINVAL && is_last)) {
        return reason_set(reason, ERR_INVALID, "this is not %s; name the encoding with --encoding",
                          decoder->encoding);
    }
    return 0;
}

int text_decoder_move(struct text_decoder *decoder, bool is_last, struct buffer *out,
                      struct reason *reason)
{
    struct buffer *input = &decoder->input;
    int err = 0;
    if (decoder->form == TEXT_UNDECIDED) {
        bool has_line = input->length > 0 && memchr(input->data, '\n', input->length);
        if (!has_line && !is_last && input->length < SEARCHED_BYTES) {
            return 0;
        }
        err = decide(decoder, reason);
    }
    if (err == 0 && decoder->form == TEXT_PLAIN) {
        err = buffer_append(out, buffer_bytes(input));
        buffer_deinit(input);
        return err;
    }
    return err != 0 ? err : convert(decoder, is_last, out, reason);
}
