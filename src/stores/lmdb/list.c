/* Lists of operations. */
#include <stdlib.h>

#include "layout.h"

void
idem_lmdb_list_init(struct op_list *list)
{
	*list = (struct op_list){0};
	list->last = &list->first;
}

void
idem_lmdb_list_add(struct op_list *list, struct op *op)
{
	op->next = NULL;
	*list->last = op;
	list->last = &op->next;
}

struct op *
idem_lmdb_list_take(struct op_list *list)
{
	struct op *op = list->first;

	if (op == NULL)
		return NULL;
	list->first = op->next;
	if (list->first == NULL)
		list->last = &list->first;
	return op;
}

bool
idem_lmdb_list_remove(struct op_list *list, struct op *op)
{
	struct op **link = &list->first;

	while (*link != NULL && *link != op)
		link = &(*link)->next;
	if (*link == NULL)
		return false;
	*link = op->next;
	if (list->last == &op->next)
		list->last = link;
	return true;
}

void
idem_lmdb_op_free(struct op *op)
{
	free(op->seen_payload);
	free(op);
}
