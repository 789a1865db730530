/* Stand-ins for the functions of nginx that directives call: messages, numbers and expressions. */
#include "module.h"

#include "../../nginx/counters/warnings.h"

struct logged logged;

ngx_array_t *
words_of(char *line)
{
	ngx_array_t *words = ngx_array_create(NULL, 1, sizeof(ngx_str_t));

	for (char *word; (word = strsep(&line, "\t")) != NULL;) {
		ngx_str_t with_nul = {strlen(word) + 1, (u_char *)word};

		*(ngx_str_t *)ngx_array_push(words) =
			(ngx_str_t){with_nul.len - 1, ngx_pstrdup(NULL, &with_nul)};
	}
	return words;
}

/* ---- messages ---- */

/* Only the formats that the parsers use. */
u_char *
ngx_vslprintf(u_char *buf, u_char *last, const char *fmt, va_list args)
{
	for (; *fmt != '\0'; fmt++) {
		char own[24] = {*fmt};
		ngx_str_t text = {1, (u_char *)own};

		if (*fmt != '%') {
			/* as it is */
		} else if (*++fmt == 'V') {
			text = *va_arg(args, ngx_str_t *);
		} else if (*fmt == 's') {
			text.data = va_arg(args, u_char *);
			text.len = ngx_strlen(text.data);
		} else if (*fmt == '*' && *++fmt == 's') {
			text.len = va_arg(args, size_t);
			text.data = va_arg(args, u_char *);
		} else {
			require(*fmt == 'd' || *fmt == 'c');
			text.len = (size_t)snprintf(own, sizeof own, *fmt == 'd' ? "%d" : "%c",
			                            va_arg(args, int));
		}
		for (size_t i = 0; i < text.len && buf < last; i++)
			*buf++ = text.data[i];
	}
	return buf;
}

u_char *
ngx_slprintf(u_char *buf, u_char *last, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	buf = ngx_vslprintf(buf, last, fmt, args);
	va_end(args);
	return buf;
}

/* NOLINTBEGIN(misc-unused-parameters) */

void
ngx_conf_log_error(ngx_uint_t level, ngx_conf_t *cf, ngx_err_t err, const char *fmt, ...)
{
	u_char *text = (u_char *)logged.text;
	va_list args;

	va_start(args, fmt);
	*ngx_vslprintf(text, text + sizeof logged.text - 1, fmt, args) = '\0';
	va_end(args);
	logged.level = level;
}

void
ngx_http_idempotency_warn_of_directive(ngx_conf_t *cf, size_t offset, enum idem_warning kind, const char *fmt,
                                       ...)
{
	ngx_conf_log_error(NGX_LOG_WARN, cf, 0, "%s", fmt);
}

char *
ngx_http_idempotency_unknown_code(ngx_conf_t *cf, ngx_str_t *code)
{
	ngx_conf_log_error(NGX_LOG_EMERG, cf, 0, "%V", code);
	return NGX_CONF_ERROR;
}

/* ---- numbers ---- */

ngx_int_t
ngx_atoi(u_char *line, size_t n)
{
	ngx_int_t value = 0;

	for (size_t i = 0; i < n; i++)
		if (line[i] < '0' || line[i] > '9' || __builtin_mul_overflow(value, 10, &value) ||
		    __builtin_add_overflow(value, line[i] - '0', &value))
			return NGX_ERROR;
	return n > 0 ? value : NGX_ERROR;
}

/* A number, perhaps with one of the units.  The last factor is for none. */
static ngx_int_t
scaled(const ngx_str_t *text, const char *units, const ngx_int_t *factors)
{
	const char *unit = strchrnul(units, text->len > 0 ? text->data[text->len - 1] : '\0');
	ngx_int_t value = ngx_atoi(text->data, text->len - (*unit != '\0'));

	return value < 0 || __builtin_mul_overflow(value, factors[unit - units], &value) ? NGX_ERROR : value;
}

off_t
ngx_parse_offset(ngx_str_t *line)
{
	return scaled(line, "kmg", (ngx_int_t[]){1 << 10, 1 << 20, 1 << 30, 1});
}

/* ---- expressions and paths ---- */

ngx_uint_t
ngx_http_script_variables_count(ngx_str_t *value)
{
	ngx_uint_t count = 0;

	for (size_t i = 0; i < value->len; i++)
		count += value->data[i] == '$';
	return count;
}

/* As nginx, which refuses "$", "${a" and "${}". */
ngx_int_t
ngx_http_compile_complex_value(ngx_http_compile_complex_value_t *ccv)
{
	for (u_char *p = ccv->value->data, *last = p + ccv->value->len; p < last;) {
		u_char *name;
		bool braces;

		if (*p++ != '$')
			continue;
		braces = p < last && *p == '{';
		for (name = p += braces; p < last && ngx_http_idempotency_is_name(*p);)
			p++;
		if (p == name || (braces && (p == last || *p != '}'))) {
			ngx_conf_log_error(NGX_LOG_EMERG, NULL, 0, "invalid variable name");
			return NGX_ERROR;
		}
	}
	return NGX_OK;
}

char *
ngx_http_set_complex_value_slot(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
	return ngx_http_idempotency_compile(cf, (ngx_str_t *)cf->args->elts + 1) != NULL ? NGX_CONF_OK
	                                                                                 : NGX_CONF_ERROR;
}

ngx_http_variable_t *
ngx_http_add_variable(ngx_conf_t *cf, ngx_str_t *name, ngx_uint_t flags)
{
	return ngx_pcalloc(NULL, sizeof(ngx_http_variable_t));
}

ngx_int_t
ngx_http_get_variable_index(ngx_conf_t *cf, ngx_str_t *name)
{
	require_readable(name->data, name->len);
	return 0;
}

ngx_int_t
ngx_conf_full_name(ngx_cycle_t *cycle, ngx_str_t *name, ngx_uint_t conf_prefix)
{
	return NGX_OK;
}

/* NOLINTEND(misc-unused-parameters) */

/* Only for the numbers of a level, which are valid. */
char *
ngx_conf_set_num_slot(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
	const ngx_str_t *words = cf->args->elts;
	ngx_int_t number = ngx_atoi(words[1].data, words[1].len);

	memcpy((char *)conf + cmd->offset, &number, sizeof number);
	return NGX_CONF_OK;
}

char *
ngx_conf_set_flag_slot(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
	const ngx_str_t *words = cf->args->elts;
	ngx_flag_t on = ngx_strcmp(words[1].data, "on") == 0;

	memcpy((char *)conf + cmd->offset, &on, sizeof on);
	return NGX_CONF_OK;
}
