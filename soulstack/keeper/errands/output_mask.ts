// SPDX-License-Identifier: AGPL-3.0-or-later

/** Masks the recognizable secrets in the command and the output of an errand. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { MODULE_STATES } from "../../destiny/modules/catalogue.ts";
import { Secrets } from "../../destiny/secrets.ts";
import { fromJson, textsOf } from "../../destiny/value.ts";
import { mask, maskText } from "../mask.ts";
import type { Errand } from "./errand.ts";

/**
 * Returns a function that masks private keys, password hashes, passwords in URLs, values after a
 * name such as `password`, and the errand's own parameters that have such a name.
 */
export function maskerOf({ module, params }: Errand): (text: string) => string {
  const secrets = new Secrets(() => undefined);
  const shown = new Set(textsOf(fromJson(mask(params) as JsonObject)));
  secrets.hide(textsOf(fromJson(params)).filter((text) => !shown.has(text)));
  for (const [name, { secret }] of Object.entries(MODULE_STATES.get(module)?.params ?? {})) {
    const value = params[name];
    if (secret && typeof value === "string") secrets.hide(value);
  }
  return (text) => maskText(text, (rest) => secrets.mask(rest));
}
