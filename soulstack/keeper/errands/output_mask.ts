// SPDX-License-Identifier: AGPL-3.0-or-later

/** Masks the recognizable secrets in the command and the output of an errand. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { MODULE_STATES } from "../../destiny/modules/catalogue.ts";
import { Secrets } from "../../destiny/secrets.ts";
import { fromJson, textsOf } from "../../destiny/value.ts";
import { mask, maskCommand, maskText } from "../../destiny/mask.ts";
import type { Errand } from "./errand.ts";

/** Returns a function that masks the errand's own parameters that are secret or named so. */
function ownMaskerOf(
  { module, params }: Errand,
  known: readonly string[] = [],
): (text: string) => string {
  const secrets = new Secrets(() => undefined);
  secrets.hideInReports(known);
  // A command that contains a secret is not a secret as a whole.
  const { cmd: _cmd, args: _args, ...others } = params;
  const shown = new Set(textsOf(fromJson(mask(others) as JsonObject)));
  secrets.hide(textsOf(fromJson(others)).filter((text) => !shown.has(text)));
  for (const [name, { secret }] of Object.entries(MODULE_STATES.get(module)?.params ?? {})) {
    const value = params[name];
    if (secret && typeof value === "string") secrets.hide(value);
  }
  return (text) => secrets.maskReport(text);
}

/**
 * Returns a function that masks private keys, password hashes, passwords in URLs, values after a
 * name such as `password`, the errand's own parameters that have such a name, and the `known`
 * secrets of its host.
 */
export function maskerOf(errand: Errand, known?: readonly string[]): (text: string) => string {
  const maskOwn = ownMaskerOf(errand, known);
  return (text) => maskText(text, maskOwn);
}

/** Returns the masked command of an errand, or the name or path that its module acts on. */
export function subjectOf(errand: Errand): string {
  // Other parameters, such as `stdin` and `content`, are where secrets belong.
  const { cmd, args, name, path } = errand.params;
  const maskOwn = ownMaskerOf(errand);
  // Quotes keep an argument with spaces in one word.
  const quoted = [args ?? []].flat().map((arg) => maskOwn(String(arg)))
    .map((arg) => /[\s;&|<>'"\\`]/.test(arg) ? `'${arg.replaceAll("'", "'\\''")}'` : arg);
  const words = [cmd, quoted, name, path].flat().filter((word) => word !== undefined);
  return maskCommand(words.join(" "), maskOwn);
}
