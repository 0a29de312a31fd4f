export { Weir } from "./weir.js";
export { patternOf } from "./options.js";
export { NewEvent } from "./produce.js";
export {
  BadBlob, BadRequest, Conflict, Denied, ErrorReply, Gone, LeaseLost, NoReply, NotFound,
  NotReplicated, Unavailable, UnknownOutcome, VersionConflict, WeirError,
} from "./errors.js";
