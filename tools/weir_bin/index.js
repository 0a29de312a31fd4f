import { fileURLToPath } from "node:url";

/** weir-client runs this program. */
export const serverPath = fileURLToPath(new URL("bin/weir-server", import.meta.url));
