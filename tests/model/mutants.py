#!/usr/bin/python3
"""Plants a fault in a file of the engine: mutants.py NAME SOURCE.C OUT.C

Each fault is a piece of the source and what takes its place; a piece that is no
longer there is an error, so that no mutant is ever the original.
"""
import sys

FAULTS = {
    "lease_ignored": ("cell->age_ms < cell->lease_ms", "false"),
    "fingerprint_ignored": ("if (!same_request(op, &seen))", "if (false)"),
    "lock_forgotten_with_its_lease": ("idem_add_capped(op->policy.lease_ms, op->policy.ttl_ms)", "op->policy.lease_ms"),
    "release_forgets_earlier_attempts": ("return op->attempt <= 1;", "return op != NULL;"),
    "repeated_claim_not_recognised":
        ("seen.state == IDEM_LOCKED && idem_tag_same_owner(&seen.tag, &op->fresh)", "false"),
    "one_tag_for_two_writes": ("	idem_tag_count_up(&op->won);\n	return ask_for_lock(", "	return ask_for_lock("),
    "renewal_keeps_its_tag": ("		op->won = op->owner;\n		idem_tag_count_up(&op->won);", "		op->won = op->owner;"),
    "lost_renewal_not_recognised":
        ("result->seen.state == IDEM_LOCKED && idem_tag_same_owner(&seen, &op->owner)", "false"),
    "attempt_not_counted": (": attempt + 1;", ": attempt;"),
    "doubt_is_executed_again": ("	op->found = *cell;\n	if (op->policy.retry_in_doubt)", "	op->found = *cell;\n	if (true)"),
    "give_up_releases": ("	case IDEM_GIVE_UP:\n		write_doubt(op, next);",
                         "	case IDEM_GIVE_UP:\n		next->write.state = IDEM_ABSENT;"),
    "resolution_takes_any_cell": ("	if (op->verb == IDEM_RESOLVE_RETRY)\n		return step_claim(op, result, next);",
                                  "	if (op->verb == IDEM_RESOLVE_RETRY)\n		return result->applied ? finish(op, "
                                  "IDEM_EXECUTE) : take_over(op, &result->seen, result->seen.attempt + 1, next);"),
    "own_record_is_lost": ("if (is_recorded_for_us(op, &result->seen))", "if (false)"),
    "record_of_anybody_is_own": ("cell->state == IDEM_STORED && idem_tag_same_owner(&cell->tag, &op->owner)",
                                 "op != NULL && cell->state == IDEM_STORED"),
    "own_record_not_shown": ("		return finish(op, IDEM_REPLAY);\n	}\n	if (result->seen.state == IDEM_LOCKED",
                             "		return finish(op, IDEM_RECORDED);\n	}\n	if (result->seen.state == "
                             "IDEM_LOCKED"),
    "lost_cell_is_not_put_back": ("result->seen.state == IDEM_ABSENT && op->held", "false"),
    "lost_is_recorded": ("return finish(op, IDEM_LOST);", "return finish(op, IDEM_RECORDED);"),
    "lease_is_not_renewed": ("	idem_guard_keep_alive(guard);\n", ""),
    "refusal_after_a_try_is_correctable": ("evidence->earlier_doubt && judgement == IDEM_JUDGED_REFUSED", "false"),
    "refusal_after_an_attempt_is_correctable": ("IDEM_REFUSE && is_first_attempt(op)", "IDEM_REFUSE"),
    "repeated_refusal_not_recognised": ("ours = final_tag(op)", "ours = op->fresh"),
    "any_response_is_correctable": ("&& idem_cell_is_correctable(cell)", "&& cell->state == IDEM_STORED"),
    "scope_left_out": ("rc = scope_id(scope, id.b);", "rc = scope_id((struct idem_bytes){scope.data, 0}, id.b);"),
    "settlement_ends_with_its_client": ("	case IDEM_GUARD_SETTLING:\n", ""),
    "any_lock_is_settled": ("IDEM_LOCKED && idem_tag_same_owner(&seen, &op->owner)", "IDEM_LOCKED"),
    "rival_in_doubt_is_ignored": ("return cell->state != IDEM_ABSENT &&", "return cell->state != IDEM_ABSENT && cell->state != IDEM_DOUBT &&"),
    "resolution_outlives_its_pin": ("write->state == IDEM_STORED", "false"),
    "any_pin_is_removed": ("idem_pin_has_same_writer(&io->seen.tag, &io->expect)", "true"),
    "doubt_loses_its_pin": ("guard->io.write.state != IDEM_ABSENT", "false"),
    "refusal_binds": ("&& idem_cell_is_correctable(cell)", "&& false"),
    "correction_is_attempt_two": ("take_over(op, cell, 1, next)", "take_over(op, cell, 2, next)"),
}


def main():
    name, source, out = sys.argv[1:]
    old, new = FAULTS[name]
    with open(source, encoding="utf-8") as text:
        code = text.read()
    if code.count(old) != 1:
        sys.exit(f"the fault {name} has no place in {source} any more")
    with open(out, "w", encoding="utf-8") as text:
        text.write(code.replace(old, new))


main()
