// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { deepStrictEqual, rejects } from "node:assert/strict";
import { tombstoneMetadata } from "../../../lib/cosi/state/tombstone.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { isWrite } from "../../core/preview/steps.ts";
import { repairEnabling, windowAddition, windowRemoval } from "./maintenance_proposals.ts";

type Spec = MessageInitShape<typeof ClusterMaintenance.schema>;

const stored = (spec: Spec) => ({
  metadata: tombstoneMetadata(ClusterMaintenance.namespace, ClusterMaintenance.type, "one"),
  spec: create(ClusterMaintenance.schema, spec),
});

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

Deno.test("repairEnabling() keeps a concurrent change, and refuses one of the same field", async () => {
  const rule = { after: "10m", replaceAfter: "1h", rebootOnly: false, outsideWindows: false };
  const edit = repairEnabling("one", stored({ repair: rule }).spec.repair, {
    ...rule,
    after: "5m",
  });
  await assertWrites(edit, { repair: { ...rule, rebootOnly: true } }, {
    repair: { ...rule, rebootOnly: true, after: "5m" },
  });
  for (const theirs of [{ repair: { ...rule, after: "1m" } }, {}]) {
    const api = { find: () => Promise.resolve(stored(theirs)) } as unknown as Api;
    deepStrictEqual((await edit.plan(api)).problems?.length, 1);
  }
});
