// Both forms of base64 read what they write, and refuse each other's digits and endings.

#include "proto/base/base64.h"

#include "tests/unit/check_main.h"

static void check_decodes(enum base64_form form, const char *text, const char *expected)
{
    struct buffer bytes = {0};
    ck_assert_int_eq(base64_decode(form, bytes_of_text(text), &bytes), expected ? 0 : ERR_INVALID);
    ck_assert_msg(bytes_equal(buffer_bytes(&bytes), bytes_of_text(expected ? expected : "")),
                  "wrong bytes of %s", text);
    buffer_deinit(&bytes);
}

START_TEST(known_texts_are_written_and_read)
{
    static const struct {
        const char *bytes;
        const char *texts[2]; // by form
    } KNOWN[] = {
        {"", {"", ""}},
        {"f", {"Zg==", "Zg"}},
        {"fo", {"Zm8=", "Zm8"}},
        {"foo", {"Zm9v", "Zm9v"}},
        {"foob", {"Zm9vYg==", "Zm9vYg"}},
        {"\xfb\xff\xbf\xfb\xff", {"+/+/+/8=", "-_-_-_8"}},
    };
    for (size_t i = 0; i < sizeof KNOWN / sizeof KNOWN[0]; i++) {
        for (enum base64_form form = BASE64_STANDARD; form <= BASE64_URL; form++) {
            uint8_t text[16] = {0};
            uint8_t *end = base64_put(form, bytes_of_text(KNOWN[i].bytes), text);
            ck_assert_str_eq((const char *)text, KNOWN[i].texts[form]);
            ck_assert_ptr_eq(end, text + strlen(KNOWN[i].texts[form]));
            check_decodes(form, KNOWN[i].texts[form], KNOWN[i].bytes);
        }
    }
}
END_TEST

START_TEST(malformed_texts_are_refused)
{
    static const char *const STANDARD[] = {"Zg", "Zg=", "Z===", "====", "Zg=v", "Zg==Zg==", "-_-_"};
    static const char *const URL[] = {"A", "Zm9vA", "Zg==", "Zm8=", "+/+/", "Zm9v Zg", "Z\xff"};
    for (size_t i = 0; i < sizeof STANDARD / sizeof STANDARD[0]; i++) {
        check_decodes(BASE64_STANDARD, STANDARD[i], NULL);
    }
    for (size_t i = 0; i < sizeof URL / sizeof URL[0]; i++) {
        check_decodes(BASE64_URL, URL[i], NULL);
    }
}
END_TEST

// A token has one spelling; data_base64 of other programs need not.
START_TEST(only_the_standard_form_ignores_spare_bits)
{
    check_decodes(BASE64_STANDARD, "Zh==", "f");
    check_decodes(BASE64_STANDARD, "Zm9=", "fo");
    check_decodes(BASE64_URL, "Zh", NULL);
    check_decodes(BASE64_URL, "Zm9", NULL);
}
END_TEST

START_TEST(every_character_is_judged_at_every_place)
{
    static const char *const DIGITS[] = {
        [BASE64_STANDARD] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
        [BASE64_URL] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_",
    };
    for (enum base64_form form = BASE64_STANDARD; form <= BASE64_URL; form++) {
        for (unsigned i = 0; i < 4 * 256; i++) {
            uint8_t text[] = "x9QzAAAA";
            uint8_t bytes[sizeof text];
            uint8_t again[sizeof text] = "";
            size_t length;
            text[i % 4] = (uint8_t)(i / 4);
            memcpy(bytes, text, sizeof text);
            int err = base64_take(form, bytes_of(bytes, 8), bytes, &length);
            ck_assert_int_eq(err, memchr(DIGITS[form], (int)(i / 4), 64) ? 0 : ERR_INVALID);
            if (err == 0) {
                base64_put(form, bytes_of(bytes, length), again);
                ck_assert_mem_eq(again, text, sizeof text);
            }
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/base/base64");
    suite_add(suite, known_texts_are_written_and_read);
    suite_add(suite, malformed_texts_are_refused);
    suite_add(suite, only_the_standard_form_ignores_spare_bits);
    suite_add(suite, every_character_is_judged_at_every_place);
    return check_main(suite);
}
