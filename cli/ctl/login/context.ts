// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl context`: lists, selects, creates, renames and deletes contexts. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, loginOf } from "../connect.ts";
import { selectServer, serverOfUrl } from "../endpoint.ts";
import { printRows, timeOf } from "../output/rows.ts";
import {
  findContextOf,
  getCa,
  getContext,
  readContexts,
  updateContexts,
  withContext,
} from "./contexts.ts";

/** Prints the contexts, without connecting. */
export function runList({ output }: { readonly output: Parameters<typeof printRows>[1] }): void {
  const { current, contexts } = readContexts();
  const rows = contexts.map(({ name, server, key }) => ({
    name,
    current: server === current,
    server,
    identity: key?.identity ?? "",
    login: key === undefined ? "none" : key.untilMs > Date.now() ? "valid" : "expired",
    expires: timeOf(key?.untilMs ?? 0),
  })).sort((a, b) => a.name < b.name ? -1 : 1);
  const empty = 'no contexts; create one with "batuta ctl login URL"';
  printRows(rows, output, { key: "name", wide: ["expires"], empty });
  if (rows.length > 0) warnOfOverride();
}

/** Says so if the environment sends commands to another server than the current context's. */
function warnOfOverride(): void {
  const { server, variable } = selectServer({});
  if (variable === undefined || server === readContexts().current) return;
  console.error(`batuta: ${variable} is set, so commands use ${server}`);
}

/** Makes a context the current one. */
export function runUse(name: string): void {
  const { server } = getContext(name);
  updateContexts((before) => ({ ...before, current: getContext(name, before).server }));
  writeOutput(`context "${name}" is the current one, for ${server}\n`);
  warnOfOverride();
}

/** Prints the CA that `login` or `context create` saved. */
export function runCa(name: string | undefined): void {
  writeOutput(`${getCa(name).trimEnd()}\n`);
}

/** Saves a server without logging in. */
export async function runCreate(name: string, url: string, options: ConnectOptions): Promise<void> {
  if ((options.endpoint ?? options.context) !== undefined) {
    throw usageError("pass the name and the URL as arguments, without --context or --endpoint");
  }
  const server = serverOfUrl(url);
  const { ca } = await loginOf(server, options);
  updateContexts((before) => {
    const old = findContextOf(server, before);
    if (old === undefined || old.name === name) {
      return withContext(before, server, { ...old, name, ca });
    }
    throw new CodedError(
      "alreadyExists",
      `${server} already has the context "${old.name}"; run "${sh`batuta ctl context rename ${old.name} ${name}`}"`,
    );
  });
  writeOutput(`context "${name}" created, for ${server}\n`);
}

/** Renames a context. Kubeconfigs name the server, so they are not affected. */
export function runRename(old: string, name: string): void {
  updateContexts((before) => {
    const context = getContext(old, before);
    return withContext(before, context.server, { ...context, name });
  });
  writeOutput(`context "${old}" renamed to "${name}"\n`);
}

/** Revokes the key of a context, and deletes the context with its CA. */
export async function runDelete(name: string): Promise<void> {
  const context = getContext(name);
  const { server } = context;
  if (context.key !== undefined) await (await import("./login.ts")).revokeOrWarn(server, context);
  updateContexts(({ current, contexts }) => ({
    current: current === server ? undefined : current,
    contexts: contexts.filter((each) => each.server !== server),
  }));
  writeOutput(`context "${name}" deleted\n`);
}
