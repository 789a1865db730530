/* OpenSSL's base64, for the bodies in the admin API. */
#include <openssl/evp.h>

#include "../src/formats/jose.h"

int
EVP_EncodeBlock(unsigned char *out, const void *in, int len)
{
	static const unsigned char digits[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	const unsigned char *bytes = in;
	int written = 0;

	for (int at = 0; at < len; at += 3) {
		int count = len - at < 3 ? len - at : 3;
		unsigned group = 0;

		for (int i = 0; i < count; i++)
			group |= (unsigned)bytes[at + i] << (16 - 8 * i);
		for (int i = 0; i < 4; i++)
			out[written++] = i <= count ? digits[group >> (18 - 6 * i) & 63] : '=';
	}
	out[written] = '\0';
	return written;
}

int
EVP_DecodeUpdate(EVP_ENCODE_CTX *context, void *out, int *ret_len, const void *in, int len)
{
	size_t decoded;

	(void)context;
	if (len % 4 != 0 || !idem_jose_decode((struct idem_bytes){in, (size_t)len}, out, &decoded))
		return -1;
	*ret_len = (int)decoded;
	return 1;
}
