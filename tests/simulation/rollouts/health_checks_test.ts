// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cluster's health checks judge a patch that needs no reboot, and every view reports them. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { checkHealthChecks } from "../../../server/view/doctor/health_check_findings.ts";
import type { Fixture } from "../world/fixture.ts";
import {
  addController,
  expectOutput,
  fullScenario,
  has,
  listReached,
  publishImageSources,
  scenario,
  untilExplained,
  untilRolledBack,
  wrapPorts,
} from "./scenario.ts";

const SET_CHECKS = "cluster set one --health-checks";
const SHOP = "{name: shop, service: shop/web:80}";
const NO_CORDON = "{name: storage, apiVersion: v1, resource: nodes, " +
  'condition: "!has(object.spec.unschedulable) || !object.spec.unschedulable"}';
const CREATE_PATCH = "patch create suspect --cluster one --set workers --file FILE --wait";
const LABEL = "machine: {nodeLabels: {suspect: a}}";
const KUBELET = "machine: {kubelet: {extraConfig: {podPidsLimit: 9}}}";

/** The cluster has one Service, `shop/web`. */
function serveShop(fixture: Fixture, statusOf: () => number): Promise<void> {
  return wrapPorts(fixture, (ports) => ({
    ...ports,
    kubernetes: {
      ...ports.kubernetes,
      getFromService: (_target, { service }) =>
        Promise.resolve({
          status: service === "web" ? statusOf() : 404,
          text: "",
          isFromApiServer: service !== "web",
        }),
    },
  }));
}

scenario(
  "a check with a typo, and an outage after a patch, are reported and undo nothing",
  async (fixture) => {
    const { site, world } = fixture;
    let status = 200;
    await publishImageSources(fixture);
    await addController(fixture, "kubernetes.ClusterHealthCheckStatus");
    await serveShop(fixture, () => status);
    const set = await fixture.ctl(`${SET_CHECKS} '[${SHOP}, {name: typo, service: shop/wbe:80}]'`);
    match(set, /"shop" passes: the response has status 200/);
    match(set, /"typo" fails: there is no Service shop\/wbe/);
    await fixture.wait(0.25);
    match(
      checkHealthChecks(world.state, "one").map(({ message }) => message).join(),
      /"typo" fails: .* cannot stop a bad patch/,
    );
    await expectOutput(fixture, "cluster show one", /"shop" passes.*\n.*"typo" fails/);

    const rollout = await fixture.ctl(CREATE_PATCH, LABEL);
    match(rollout, /The health check "typo" fails: .* cannot stop a bad patch/);
    match(rollout, /health check typo: ineffective: it did not pass before the change/);

    status = 503;
    await untilExplained(
      fixture,
      /change of 500-suspect\S*: .*"shop" fails.*Undo .*"500-suspect.*batuta ctl rollout undo one\/\w+\n/s,
    );
    site.expect("the workers keep the patch", site.workers.every(has("suspect")));
    deepStrictEqual(site.list(ConfigRollback), []);
  },
);

scenario("a label that fails a check is rolled back at its first machine", async (fixture) => {
  await serveShop(fixture, () => fixture.site.workers.some(has("suspect")) ? 500 : 200);
  await fixture.ctl(`${SET_CHECKS} '[${SHOP}]'`);
  await fixture.patch("suspect", LABEL, "--set workers");
  await untilRolledBack(fixture, /"shop" fails/);
  await untilExplained(fixture, /health check "shop" fails: the response has status 500/);
  strictEqual(listReached(fixture, "suspect").length, 1);
});

fullScenario("a patch that fails a Job is rolled back at its first machine", async (fixture) => {
  const { site, world } = fixture;
  await fixture.addHealthCheck("passing");
  site.onStep.push(() => world.isJobFailing = site.workers.some(has("podPidsLimit")));
  await fixture.patch("suspect", KUBELET, "--set workers");
  await untilRolledBack(fixture, /"storage" fails/);
  await untilExplained(fixture, /"storage" fails: it has exited/);
  strictEqual(listReached(fixture, "podPidsLimit").length, 1);
});

fullScenario("a check and a Job that a cordon would fail let a patch pass", async (fixture) => {
  const { site, world } = fixture;
  await fixture.addHealthCheck("passing");
  site.onStep.push(() => world.isJobFailing = world.nodes.values().some((node) => node.isCordoned));
  await fixture.ctl(`${SET_CHECKS} '[${NO_CORDON}]'`);
  await fixture.ctl(CREATE_PATCH, KUBELET);
  site.expect("the workers have the patch", site.workers.every(has("podPidsLimit")));
  deepStrictEqual(site.calls.all.filter(({ action }) => action === "cordon"), []);
  deepStrictEqual(site.list(ConfigRollback), []);
});
