// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl explain`. @module */

import { ask, type Server } from "../answers.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { resolveType } from "../resource/type_names.ts";
import { resolveIds } from "../machine/name.ts";
import {
  type Explanation,
  ExplanationSchema,
  type Incident,
  type Obstacle,
} from "../../../proto/gen/batuta/view_pb.ts";
import { create } from "@bufbuild/protobuf";
import { print, timeOrNull } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";
import { warnOfHolds } from "../rollout/holds.ts";
import { findTarget } from "./target.ts";
import { dataOfRemedy } from "../../../resources/reasons/problem_text.ts";

interface ExplainOptions extends ConnectOptions {
  readonly namespace?: string | undefined;
  readonly verbose?: boolean;
}

/** Prints why a resource has not reached its desired state, and how to fix that. */
export async function runExplain(
  word: string | undefined,
  id: string | undefined,
  options: ExplainOptions & OutputOptions,
): Promise<void> {
  const { text, obstacles } = await withState(
    options,
    async (state, channel) =>
      word === undefined
        ? answerOf(channel, { case: "problems", value: true })
        : explain({ state, channel }, ...await findTarget(state, word, id), options),
  );
  print(options.output, { problems: obstacles.map(problemOf), text }, () => text);
  await warnOfHolds(options, [word, id]);
}

function problemOf(obstacle: Obstacle) {
  const { code, severity, reason, count, refs, since, nextStep, command, incident } = obstacle;
  return {
    code,
    severity,
    reason,
    count,
    clusters: obstacle.clusters,
    resources: refs.map(({ namespace, type, id }) => ({ namespace, type, id })),
    since: timeOrNull(since * 1000),
    nextStep,
    command,
    incident: incident === undefined ? null : incidentOf(incident),
    causedBy: obstacle.causedBy || null,
    symptoms: obstacle.symptoms.map(({ code, reason, count, machineNames }) => (
      { code, reason, count, machineNames }
    )),
    remedies: obstacle.remedies.map(dataOfRemedy),
  };
}

function incidentOf({ headline, component, error, log, patches, autoRevert }: Incident) {
  return {
    headline,
    component,
    error,
    log,
    patches: patches.map(({ id, change, advice }) => (
      { id, change: change === 0n ? null : Number(change), advice }
    )),
    autoRevert,
  };
}

/** Resolves the names of the type and the resource, and returns the server's answer. */
export async function explain(
  { state, channel }: Server,
  word: string,
  name: string,
  options: ExplainOptions,
): Promise<Explanation> {
  const { type, namespace } = await resolveType(state, word);
  const kind = { namespace: options.namespace ?? namespace, type };
  const [id = name] = await resolveIds(state, kind, [name]);
  const value = { refs: [{ ...kind, id }], isBrief: !options.verbose };
  return await answerOf(channel, { case: "explain", value });
}

async function answerOf(...query: Parameters<typeof ask>): Promise<Explanation> {
  const updates = await Array.fromAsync(ask(...query));
  const [explanation] = updates.flatMap((each) => each.case === "explanation" ? each.value : []);
  return explanation ?? create(ExplanationSchema);
}
