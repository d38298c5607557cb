// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compiles the template of an installer image reference. @module */

import type { InstallerTemplate } from "../distribution.ts";
import { parseTemplate } from "./template.ts";

/** Compiles a valid template; `undefined` for an empty text. */
export function installerTemplateOf(text: string): InstallerTemplate | undefined {
  if (text === "") return undefined;
  const template = parseTemplate({ name: "installerImage", text });
  return (fields) => template.fill({ ...fields });
}
