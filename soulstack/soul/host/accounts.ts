// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Users and groups as `getent` knows them, so that directory services count too.
 *
 * @module
 */

import { failure, missing } from "./failure.ts";
import { ask, describeExit, type Host } from "./host.ts";

export type AccountKind = "user" | "group";

/** The fields of a line of `passwd` or `group`; in both the third is the number. */
export async function findAccount(
  host: Host,
  kind: AccountKind,
  name: string,
): Promise<string[] | undefined> {
  const exit = await ask(host, ["getent", kind === "user" ? "passwd" : "group", name]);
  if (exit.code === 2) return undefined;
  if (exit.code !== 0) throw failure("program_failed", describeExit("getent", exit));
  return exit.stdout.trimEnd().split(":");
}

/** The number of an account; a number stands for itself. */
export async function getAccountId(host: Host, kind: AccountKind, name: string): Promise<number> {
  if (/^\d+$/.test(name) && Number(name) < 2 ** 32 - 1) return Number(name);
  const id = host.memory.accounts.get(`${kind} ${name}`) ??
    (await findAccount(host, kind, name))?.[2];
  if (id !== undefined && !host.memory.removedAccounts.has(`${kind} ${name}`)) return Number(id);
  throw missing(
    `${kind}_missing`,
    `Cannot find the ${kind} "${name}": create it with core.${kind}.present first`,
  );
}

/** Notes an account that a dry run would make. */
export function foreseeAccount(
  { memory }: Host,
  kind: AccountKind,
  name: string,
  id?: number,
): void {
  memory.accounts.set(`${kind} ${name}`, id ?? -1 - memory.accounts.size);
}

/** Fails where an account has another number than wished: its files would lose their owner. */
export function refuseOtherId(
  kind: AccountKind,
  [name, , id]: readonly string[],
  wanted: number | undefined,
): void {
  if (wanted === undefined || wanted === Number(id)) return;
  throw failure(
    "id_differs",
    `Cannot give the ${kind} "${name}" the number ${wanted}: it has ${id}; change it together with its files, or leave the number out`,
  );
}

/** Fails where the number of a new account belongs to another. */
export async function refuseTakenId(
  host: Host,
  kind: AccountKind,
  id: number | undefined,
): Promise<void> {
  const holder = id === undefined ? undefined : (await findAccount(host, kind, String(id)))?.[0];
  if (holder === undefined || host.memory.subjects.has(`${kind} "${holder}"`)) return;
  throw failure("id_taken", `Cannot use the number ${id}: the ${kind} "${holder}" has it`);
}
