// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the previews of the web interface against the simulated server, without a browser. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { ok } from "node:assert/strict";
import { nextTick } from "../../../lib/base/tick.ts";
import {
  type ClusterProgress,
  ClusterProgressSchema,
  type Operation,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { type Obstacle, ViewService } from "../../../proto/gen/batuta/view_pb.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";
import { badgeOf, healthOf, listClusterProblems } from "../../../ui/app/cluster/health.ts";
import { proposalOfOffer } from "../../../ui/app/progress/action_proposals.ts";
import { type Api, createApi } from "../../../ui/core/connection/api.ts";
import { beginFleet, type MachineRow } from "../../../ui/core/fleet/row.ts";
import { describePreview } from "../../../ui/core/preview/action_text.ts";
import { applyPreviewedPlan } from "../../../ui/core/preview/apply.ts";
import {
  computePreview,
  type PreviewResult,
  withAcknowledgements,
} from "../../../ui/core/preview/preview_result.ts";
import type { Proposal } from "../../../ui/core/preview/proposal.ts";
import type { Fixture } from "../world/fixture.ts";
import { CLUSTER } from "../world/world.ts";
import { openLocalChannel } from "./local_channel.ts";

/** Work that has not ended after this many turns of the event loop waits for the clock. */
const TURNS = 30;

/** Runs the page's code, and lets time pass while it waits. */
export async function onPage<T>({ site }: Fixture, work: (api: Api) => Promise<T>): Promise<T> {
  const { services } = await site.user.client.connect();
  const channel = openLocalChannel(services, new AbortController().signal);
  const result = work(createApi(async function* (path, request) {
    const call = channel.rawStream(path);
    await call.send(request);
    using _ = { [Symbol.dispose]: () => call.cancel() };
    yield* call.messages;
  }));
  let isOver = false;
  Promise.allSettled([result]).then(() => isOver = true);
  for (let turn = 1; !isOver; turn++) await (turn % TURNS === 0 ? site.step() : nextTick());
  return await result;
}

/** The preview that the dialog shows. */
export function previewOf(
  fixture: Fixture,
  { plan }: Pick<Proposal, "plan">,
): Promise<PreviewResult> {
  return onPage(fixture, async (api) => computePreview(api, await plan(api)));
}

/** The sentences of a preview, with host names. */
export function sentencesOf({ world }: Fixture, preview: PreviewResult): string[] {
  return Object.values(describePreview(preview)).flat()
    .map((text) =>
      withHostNames(text, (id) => world.machines.find((one) => one.id === id)?.hostname)
    );
}

/** Confirms a preview, and acknowledges its risks. Throws unless every step is applied. */
export async function confirm(fixture: Fixture, preview: PreviewResult): Promise<void> {
  const { signal } = new AbortController();
  const outcomes = await onPage(
    fixture,
    (api) => applyPreviewedPlan(api, withAcknowledgements(preview), signal, () => {}),
  );
  const failure = preview.problems[0] ?? outcomes.find(({ error }) => error)?.error;
  fixture.site.expect(`the page applies its preview: ${failure}`, outcomes.length > 0 && !failure);
}

/** The rows of the table of machines. */
export function readRows(fixture: Fixture): Promise<readonly MachineRow[]> {
  return onPage(fixture, async (api) => {
    const fleet = beginFleet();
    for await (
      const update of api.client(ViewService).watch({ what: { case: "fleet", value: {} } })
    ) {
      fleet.take(update.content);
      if (update.content.case === "synced") break;
    }
    return fleet.value();
  });
}

/** What the cards of the cluster's page show. */
export function readProgress(fixture: Fixture): Promise<ClusterProgress> {
  return onPage(fixture, async (api) => {
    const what = { case: "progress", value: CLUSTER } as const;
    for await (const { content } of api.client(ViewService).watch({ what })) {
      if (content.case === "progress") return fromBinary(ClusterProgressSchema, content.value);
    }
    throw new Error("The server has sent no progress");
  });
}

/** The lines under "Action required" on the Fleet page. */
export function readProblems(fixture: Fixture): Promise<Obstacle[]> {
  return onPage(fixture, async (api) => {
    const what = { case: "problems", value: true } as const;
    for await (const { content } of api.client(ViewService).watch({ what })) {
      if (content.case === "explanation") return onlyCauses(content.value.obstacles);
    }
    throw new Error("The server has sent no problems");
  });
}

/** The word beside the title of the cluster's page. */
export async function readBadge(fixture: Fixture): Promise<string> {
  const status = fixture.site.list(ClusterStatus)[0]?.spec;
  const members = (await readRows(fixture)).filter(({ cluster }) => cluster === CLUSTER);
  const own = healthOf(status, [], members, fixture.world.nowMs);
  const problems = listClusterProblems(await readProblems(fixture), CLUSTER);
  return badgeOf(own, (await readProgress(fixture)).operations, problems, status).word;
}

/** Waits for the card with this headline. */
export async function untilCard(fixture: Fixture, expected: RegExp): Promise<Operation> {
  let headlines = "";
  for (let turn = 0; turn < 600; turn++) {
    const { operations } = await readProgress(fixture);
    const card = operations.find(({ headline }) => expected.test(headline));
    if (card) return card;
    headlines = operations.map(({ headline }) => headline).join("; ");
    await fixture.site.step();
  }
  throw new Error(`No card says ${expected}, but: ${headlines}`);
}

/** The preview that a button of a card opens. */
export async function previewButton(
  fixture: Fixture,
  { actions }: Operation,
  label: string,
): Promise<PreviewResult> {
  const offer = actions.find((each) => each.label === label);
  const proposal = offer && proposalOfOffer(CLUSTER, offer, await readRows(fixture));
  ok(proposal, `"${label}" is among ${actions.map((each) => each.label)}`);
  return await previewOf(fixture, proposal);
}
