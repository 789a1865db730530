// A filter for NestJS that answers a job's refusal with its own status instead
// of 500. Add @UseFilters(JobRefusals) only to a handler that does all its work
// inside once(), and that has no @Idempotent().
import { type ArgumentsHost, Catch, HttpException } from "@nestjs/common";
import { BaseExceptionFilter } from "@nestjs/core";
import { IdemError } from "idem-middleware";

const STATUSES: Record<string, number> = {
  "key-missing": 400,
  "key-invalid": 400,
  "key-reused": 422,
  "in-progress": 409,
  "outcome-unknown": 409,
  "response-not-kept": 409,
  "store-unavailable": 503,
};

@Catch(IdemError)
export class JobRefusals extends BaseExceptionFilter {
  override catch(error: IdemError, host: ArgumentsHost) {
    const { code } = error;
    const status = STATUSES[code];
    super.catch(status ? new HttpException({ code }, status) : error, host);
  }
}
