// SPDX-License-Identifier: AGPL-3.0-or-later

import type { MessageInitShape } from "@bufbuild/protobuf";
import { deepStrictEqual, rejects } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { isWrite } from "../../core/preview/steps.ts";
import { windowAddition, windowRemoval } from "./maintenance_proposals.ts";

type Spec = MessageInitShape<typeof ClusterMaintenance.schema>;

const stored = (spec: Spec) => fakeResource(ClusterMaintenance, "one", spec);

async function assertWrites(proposal: Proposal, before: Spec, after: Spec): Promise<void> {
  const api = { find: () => Promise.resolve(stored(before)) } as unknown as Api;
  const { steps } = await proposal.plan(api);
  deepStrictEqual(steps.filter(isWrite).map((step) => step.after?.spec), [stored(after).spec]);
}

const BERLIN = { cron: "0 2 * * sat", duration: "4h", timeZone: "Europe/Berlin" };
const TOKYO = { ...BERLIN, timeZone: "Asia/Tokyo" };
const SHORT = { ...BERLIN, duration: "1h" };

Deno.test("windowRemoval() removes one window", async () => {
  const removal = windowRemoval("one", BERLIN);
  await assertWrites(removal, { windows: [TOKYO, SHORT, BERLIN, BERLIN] }, {
    windows: [TOKYO, SHORT, BERLIN],
  });
  await rejects(assertWrites(removal, { windows: [TOKYO] }, {}), { code: "notFound" });
});

Deno.test("windowAddition() replaces no window", async () => {
  const addition = windowAddition("one", SHORT);
  await assertWrites(addition, { windows: [BERLIN] }, { windows: [BERLIN, SHORT] });
  await rejects(assertWrites(addition, { windows: [SHORT] }, {}), { code: "alreadyExists" });
});
