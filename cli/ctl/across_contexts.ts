// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints a list from one server, or from the servers of several contexts. @module */

import { CodedError, formatError } from "../../lib/base/errors.ts";
import { oneLine } from "../../lib/base/words.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { usageError } from "../usage.ts";
import { type ConnectOptions, withContextState, withState } from "./connect.ts";
import { type Contexts, getContext, readContexts } from "./login/contexts.ts";
import type { OutputOptions } from "./output/formats.ts";
import { printRows, type Row } from "./output/rows.ts";
import { readList } from "./usage.ts";
import type { Channel } from "../../lib/rpc/client.ts";

/** The options that select the servers of a list. */
export interface ContextsOptions extends ConnectOptions {
  readonly contexts?: readonly string[];
  readonly allContexts?: boolean;
}

/** A server that hangs must not withhold the rows of the others. */
const TIMEOUT_MS = 60_000;

/** The distinct names of the selected contexts. */
export function selectContexts(
  { contexts, allContexts }: ContextsOptions,
  saved: Contexts,
): string[] {
  const names = allContexts ? saved.contexts.map(({ name }) => name).sort() : readList(contexts);
  if (names.length > 0) return [...new Set(names)].map((name) => getContext(name, saved).name);
  throw usageError(
    allContexts
      ? 'there are no contexts; create one with "batuta ctl login URL"'
      : '--contexts needs names from "batuta ctl context list"',
  );
}

/** Whether the options select contexts instead of one server. */
export function spansContexts({ contexts, allContexts }: ContextsOptions): boolean {
  return allContexts === true || contexts !== undefined;
}

function inTime<T>(work: Promise<T>): Promise<T> {
  const { promise, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => reject(new CodedError("deadlineExceeded", `No answer within ${TIMEOUT_MS / 1000}s`)),
    TIMEOUT_MS,
  );
  return Promise.race([work, promise]).finally(() => clearTimeout(timer));
}

/**
 * Prints the rows of each selected server. A context is called only with its own saved login.
 *
 * @throws CodedError `unavailable` after printing the other rows, if a context cannot be read.
 */
export async function printList<R extends Row>(
  options: ContextsOptions & OutputOptions,
  read: (state: State, channel: Channel) => Promise<R[]>,
  layout: Parameters<typeof printRows<R>>[2],
): Promise<void> {
  const { output } = options;
  if (!spansContexts(options)) return printRows(await withState(options, read), output, layout);
  const names = selectContexts(options, readContexts());
  const failures: string[] = [];
  const lists = await Promise.all(names.map(async (context) => {
    const rows = await withContextState(context, (...server) => inTime(read(...server))).catch(
      (error) => {
        failures.push(`\n  ${context}: ${oneLine(formatError(error))}`);
        return [];
      },
    );
    return rows.map((row) =>
      output === "name"
        ? { ...row, [layout.key]: `${context}/${row[layout.key]}` }
        : { context, ...row }
    );
  }));
  const empty = failures.length === 0
    ? layout.empty
    : `${layout.empty} in the contexts that answered`;
  printRows<R>(lists.flat(), output, { ...layout, empty });
  if (failures.length === 0) return;
  throw new CodedError(
    "unavailable",
    `The list is incomplete: cannot read ${failures.length} of ${names.length} contexts:${
      failures.sort().join("")
    }`,
  );
}
