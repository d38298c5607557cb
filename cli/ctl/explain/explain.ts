// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl explain`. @module */

import { ask, type Server } from "../answers.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveType } from "../resource/type_names.ts";
import { writeOutput } from "../../output_write.ts";
import { resolveIds } from "../machine/name.ts";

interface ExplainOptions extends ConnectOptions {
  readonly namespace?: string | undefined;
  readonly verbose?: boolean;
}

/** Prints why a resource has not reached its desired state, and how to fix that. */
export async function runExplain(
  word: string,
  name: string,
  options: ExplainOptions,
): Promise<void> {
  writeOutput(
    await withState(options, (state, channel) => explain({ state, channel }, word, name, options)),
  );
}

/** Resolves the names of the type and the resource, and returns the server's text. */
export async function explain(
  { state, channel }: Server,
  word: string,
  name: string,
  options: ExplainOptions,
): Promise<string> {
  const { type, namespace } = await resolveType(state, word);
  const kind = { namespace: options.namespace ?? namespace, type };
  const [id = name] = await resolveIds(state, kind, [name]);
  const value = { refs: [{ ...kind, id }], isBrief: !options.verbose };
  const updates = await Array.fromAsync(ask(channel, { case: "explain", value }));
  return updates.map((update) => update.case === "explanation" ? update.value.text : "").join("");
}
