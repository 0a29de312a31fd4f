// The type checker fails here if the code does not provide everything that index.d.ts declares.
import type * as declared from "./index.js";
import * as implemented from "./src/index.js";

export const checked: typeof declared = implemented;
