// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl explain`. @module */

import { ask, type Server } from "../answers.ts";
import type { ConnectOptions } from "../connect.ts";
import { resolveResources } from "../resource/type_names.ts";
import {
  type Explanation,
  ExplanationSchema,
  type Incident,
  type Obstacle,
} from "../../../proto/gen/batuta/view_pb.ts";
import { create } from "@bufbuild/protobuf";
import { print, timeOrNull } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";
import { withHolds } from "../warnings.ts";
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
  await withHolds(options, async (state, channel) => {
    const { text, obstacles } = word === undefined
      ? await answerOf(channel, { case: "problems", value: true })
      : id === undefined
      ? await explain({ state, channel }, undefined, word.trim(), options)
      : await explain({ state, channel }, /^nodes?$/i.test(word) ? "machine" : word, id, options);
    print(options.output, { problems: obstacles.map(problemOf), text }, () => text);
  }, id ?? word);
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

/** Returns the server's answer. Without a type, the name is that of a cluster or a machine. */
export async function explain(
  { state, channel }: Server,
  word: string | undefined,
  name: string,
  options: ExplainOptions,
): Promise<Explanation> {
  const { type, namespace, ids: [id = name] } = await resolveResources(
    state,
    word,
    [name],
    options.namespace,
  );
  const value = { refs: [{ namespace, type, id }], isBrief: !options.verbose };
  return await answerOf(channel, { case: "explain", value });
}

async function answerOf(...query: Parameters<typeof ask>): Promise<Explanation> {
  const updates = await Array.fromAsync(ask(...query));
  const [explanation] = updates.flatMap((each) => each.case === "explanation" ? each.value : []);
  return explanation ?? create(ExplanationSchema);
}
