// SPDX-License-Identifier: AGPL-3.0-or-later

/** Machines as the command line names them. @module */

import { CodedError } from "../../base/errors.ts";
import { parseMachineId } from "../../base/ids.ts";
import type { State } from "../../cosi/state/state.ts";
import { findResources } from "../../cosi/typed.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { usageError } from "../usage.ts";

/** Finds the UUID that a word stands for: itself in any case, or the host name of one machine. */
export async function resolveMachine(state: State, word: string): Promise<string> {
  const name = word.trim();
  const id = parseMachineId(name);
  if (id !== undefined) return id;
  const named = (await findResources(state, MachineStatus)).filter(({ spec: { network } }) =>
    isNameOf(name, network?.hostname ?? "", network?.domainname ?? "")
  );
  const [first, second] = named;
  if (first === undefined) {
    throw new CodedError("notFound", `Cannot find machine "${name}": no machine has this name`);
  }
  if (second === undefined) return first.metadata.id;
  const ids = named.map(({ metadata }) => `  ${metadata.id}`).join("\n");
  throw usageError(`${named.length} machines are called "${name}"; name one by its UUID:\n${ids}`);
}

function isNameOf(word: string, hostname: string, domain: string): boolean {
  const wanted = word.toLowerCase();
  const short = hostname.toLowerCase();
  return short !== "" && (wanted === short || wanted === `${short}.${domain.toLowerCase()}`);
}
