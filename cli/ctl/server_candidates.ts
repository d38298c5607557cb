// SPDX-License-Identifier: AGPL-3.0-or-later

/** The candidates of a completion that only the server knows. @module */

import { shellWord } from "../../lib/base/shell.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { listDefinitions } from "./resource/type_names.ts";
import { shortNameOf } from "../../resources/text/type_names.ts";
import { NameService } from "../../proto/gen/batuta/names_pb.ts";
import { channelOf } from "../../lib/cosi/remote/client.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { codeOf } from "../../lib/base/errors.ts";

export async function completeType(state: State): Promise<readonly string[]> {
  const definitions = await listDefinitions(state);
  return definitions.map(shortNameOf);
}

export async function completeId(state: State, word: string): Promise<readonly string[]> {
  const kind = await createClient(NameService, channelOf(state)).findResources({ type: word })
    .catch((error) => {
      if (codeOf(error) !== "invalidArgument") throw error;
    });
  if (kind === undefined) return [];
  const { type, namespace } = kind;
  // Bash expands each candidate, so an ID such as `$(…)` would run as a command.
  return (await state.list({ namespace, type })).map(({ metadata }) => metadata.id)
    .filter((id) => shellWord(id) === id);
}

export async function completeMachine(state: State): Promise<readonly string[]> {
  const { machines } = await createClient(NameService, channelOf(state)).listHostNames({});
  // The shell expands each candidate, and a machine chooses its own hostname.
  return machines.map(({ id, hostName }) => hostName.match(/^\w[\w.-]*$/)?.[0] ?? id);
}
