// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The functions available in templates: Go's built-ins except `js`, and a subset of Sprig.
 *
 * @module
 */

import { COLLECTION_FUNCTIONS } from "./functions_collection.ts";
import { GO_FUNCTIONS } from "./functions_go.ts";
import { REGEX_FUNCTIONS } from "./functions_regex.ts";
import { TEXT_FUNCTIONS } from "./functions_text.ts";
import { VALUE_FUNCTIONS } from "./functions_value.ts";
import type { FunctionTable } from "./template_function.ts";

/** All functions. */
export const FUNCTIONS: FunctionTable = new Map(
  Object.entries({
    ...GO_FUNCTIONS,
    ...TEXT_FUNCTIONS,
    ...VALUE_FUNCTIONS,
    ...COLLECTION_FUNCTIONS,
    ...REGEX_FUNCTIONS,
  }),
);
