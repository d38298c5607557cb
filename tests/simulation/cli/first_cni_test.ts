// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match } from "node:assert/strict";
import { startFixture } from "../world/fixture.ts";

const CILIUM = "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config}, data: {}}";

Deno.test("the plan of a new cluster warns if nothing would serve its Services", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 0, spares: 1 });
  const create = "cluster create two --control-planes spare-1 --cni FILE --dry-run";
  doesNotMatch(await fixture.ctl(create, CILIUM), /kube-proxy/);
  const withoutProxy = `${create} --patch '{cluster: {proxy: {disabled: true}}}'`;
  match(await fixture.ctl(withoutProxy, CILIUM), /has no kube-proxy, and Cilium would not/);
});
