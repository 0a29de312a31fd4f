export { startNode } from "./local_node.js";
export { Weir } from "./weir.js";
export { Aggregate } from "./aggregate.js";
export { deriveToken } from "./derive.js";
export { patternOf } from "./options.js";
export { NewEvent } from "./produce.js";
export { Append, Cancel, Check, Trim } from "./transact.js";
export {
  BadBlob, BadRequest, Conflict, Denied, ErrorReply, Gone, LeaseLost, NoReply, NotFound,
  NotReplicated, Park, Unavailable, UnknownOutcome, VersionConflict, WeirError,
} from "./errors.js";
