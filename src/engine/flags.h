/* The bits of idem_response.host_flags in the nginx module's records.  Stored records depend on them. */
#ifndef IDEM_HTTP_FLAGS_H
#define IDEM_HTTP_FLAGS_H

#define IDEM_RECORD_LOCATION 0x01      /* nginx makes the Location absolute */
#define IDEM_RECORD_LAST_MODIFIED 0x02 /* Last-Modified was made from nginx's last_modified_time */
#define IDEM_RECORD_CHARSET 0x04       /* the first field is an X-Accel-Charset, which is for nginx */
#define IDEM_RECORD_UNPROVEN 0x08      /* the body is not kept, because it may have been cut short */
/* each field named IDEM_OUTCOME_FIELD stores one of nginx's internal redirects */
#define IDEM_RECORD_ROUTED 0x10

#endif
