// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and validates the configured template for the installer image reference. @module */

import { codeOf, formatError } from "../../lib/base/errors.ts";
import { parseTemplate, type Template } from "../../lib/lang/template/template.ts";
import type { Parsed } from "../../lib/lang/config/schema.ts";
import type { InstallerFields, InstallerTemplate } from "../../lib/lang/distribution.ts";

const SAMPLE: InstallerFields = {
  Host: "factory.example.org",
  Platform: "metal",
  SecureBoot: false,
  Schematic: "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba",
  Version: "1.12.0",
};

/** Reads a template; an empty one means that there is none. */
export function parseInstallerTemplate(value: unknown): Parsed<InstallerTemplate | undefined> {
  if (value === "") return { ok: undefined };
  if (typeof value !== "string") return { rule: "must be a text" };
  try {
    const template = parseTemplate({ name: "installerImage", text: value });
    const rule = faultOf(template);
    return rule === undefined ? { ok: (fields) => template.fill({ ...fields }) } : { rule };
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return { rule: `must be a template: ${formatError(error)}` };
  }
}

function faultOf(template: Template): string | undefined {
  const known = Object.keys(SAMPLE);
  const unknown = [...template.fields].filter((field) => !known.includes(field));
  if (unknown.length > 0) {
    return `refers to .${unknown.join(", .")}; the only fields are .${known.join(", .")}`;
  }
  for (const SecureBoot of [false, true]) {
    const reference = template.fill({ ...SAMPLE, SecureBoot });
    if (/\s/.test(reference)) {
      return `must give a reference without spaces, but gives "${reference}"`;
    }
  }
  return undefined;
}
