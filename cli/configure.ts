// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta configure`: sets keys in the server's configuration file. @module */

import { Command } from "commander";
import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import { RECOMMENDED_SETTINGS } from "../resources/system/recommended_settings.ts";
import { setConfigKeys } from "./config_edit.ts";
import { readText } from "./input_file.ts";
import { followLinks, replacePrivateFile } from "./replace_file.ts";
import { usageError } from "./usage.ts";

export function configureCommand(): Command {
  return new Command("configure")
    .description("set keys in the server's configuration file, and keep its comments")
    .argument("<pair...>", "key=value, such as defaults=0.6; a list is [a,b]")
    .requiredOption("--config <file>", "server configuration file")
    .option("--dry-run", "show which recommended settings would change, and write nothing")
    .action(configure);
}

function parseAssignment(word: string): [string, unknown] {
  const [, key, text = ""] = /^([a-z]\w*(?:\.\w+)*)=(.+)$/is.exec(word) ?? [];
  // The word may be a secret.
  if (key === undefined) throw usageError("Each argument must have the form key=value");
  const items = /^\[(.*)\]$/s.exec(text.trim())?.[1]?.split(",");
  if (items) {
    return [
      key,
      items.map((item) => item.trim().replace(/^(["'])(.*)\1$/s, "$2")).filter(Boolean),
    ];
  }
  return [key, /^(?:true|false|0|[1-9]\d{0,14})$/.test(text) ? JSON.parse(text) : text];
}

/** A line for each recommended setting that an edit turns on or off. */
async function describeChanges(before: string, after: string): Promise<string[]> {
  const { parseConfig } = await import("../server/config/parse_config.ts");
  const { valueAt } = await import("../server/config/defaults.ts");
  const read = (text: string) => parseConfig(text, { release: "none", withheld: [] });
  const next = read(after);
  let last: typeof next;
  try {
    last = read(before);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return ["The change makes the configuration valid."];
  }
  if (next.defaults === "auto" && last.defaults !== "auto") {
    return ["The server keeps the defaults that it last ran with."];
  }
  const lines = RECOMMENDED_SETTINGS.flatMap((setting) => {
    const { key, value, effect } = setting;
    const isOn = Boolean(valueAt(next, key));
    if (isOn === Boolean(valueAt(last, key))) return [];
    const shown = value !== true && next.recommended.applied.includes(setting) ? value : "on";
    return isOn ? `${key}: off -> ${shown}\n  ${effect}` : `${key}: on -> off`;
  });
  if (last.defaults !== "auto") return lines;
  return [
    ...lines,
    'With "defaults: auto", the state may have turned settings on already. "batuta ctl doctor" lists those that are off.',
  ];
}

/** Writes the file only if the result is a valid configuration. */
export async function configure(
  words: readonly string[],
  { config: path, dryRun }: { readonly config: string; readonly dryRun?: boolean },
): Promise<void> {
  const values = Object.fromEntries(words.map(parseAssignment));
  const keys = Object.keys(values).join(", ");
  const before = readText(path);
  const text = setConfigKeys(before, values);
  const changes = await describeChanges(before, text).catch((error) => {
    if (codeOf(error) !== "invalidArgument") throw error;
    throw usageError(`Nothing was changed. ${formatError(error)}`);
  });
  if (dryRun) {
    console.log(changes.join("\n") || "No recommended setting changes.");
    return console.log(`Would set ${keys} in ${path} (dry run)`);
  }
  const { mode, uid, gid } = Deno.statSync(followLinks(path));
  try {
    replacePrivateFile(path, text, (draft) => {
      // The server's user must still be able to read a file that root has changed.
      Deno.chownSync(draft, uid, gid);
      if (mode !== null) Deno.chmodSync(draft, mode & 0o777);
    });
  } catch (cause) {
    const advice =
      "run the command as its owner, or with sudo. For a container, edit the file on the host, or the Helm value config";
    throw new CodedError("failedPrecondition", `Cannot change "${path}"; ${advice}`, { cause });
  }
  console.log(`Set ${keys} in ${path}. Restart the server to apply it`);
}
