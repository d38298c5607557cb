// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta schema`: prints the JSON Schemas that editors use to complete and check files. @module */

import { Argument, Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { schemaDocument } from "../lib/lang/json_schema.ts";
import { writeOutput } from "./output_write.ts";

/** The files that have a schema. */
export const SCHEMA_NAMES = ["template", "server"] as const;

/** The text of a schema. It comes from the declarations that also parse the file. */
export async function renderSchema(name: (typeof SCHEMA_NAMES)[number]): Promise<string> {
  const schema = name === "template"
    ? schemaDocument(
      "Cluster template",
      (await import("../resources/templates/parse.ts")).templateSchema(),
    )
    : schemaDocument(
      "Batuta server configuration",
      (await import("../server/config/document.ts")).DOCUMENT.jsonSchema(),
    );
  // Only ASCII passes unchanged through a redirection in PowerShell.
  const escape = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return `${JSON.stringify(schema, null, 2).replace(/[^\n -~]/g, escape)}\n`;
}

/** The command `schema`. */
export function schemaCommand(): CommandUnknownOpts {
  return new Command("schema")
    .description("print a JSON Schema, for completion and checks in an editor")
    .addArgument(
      new Argument("<kind>", "a cluster template, or the server's configuration")
        .choices(SCHEMA_NAMES),
    )
    .action(async (name) => writeOutput(await renderSchema(name)));
}
