// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which an application or a health check begins to fail after an upgrade has finished.

import assert from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { Rollout } from "../../../resources/rollout/rollout.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";
import { drill, fullDrill } from "./drill.ts";
import type { Fixture } from "../world/fixture.ts";

const SMALL = { controlPlanes: 1, workers: 1, spares: 0, maxSteps: 1 };

/** Causes a failure two minutes after an upgrade has finished. Returns the output of `explain`. */
async function failAfter(fixture: Fixture, upgrade: string, fail: () => void): Promise<string> {
  const { site } = fixture;
  await fixture.ctl(`cluster upgrade one ${upgrade} --no-wait`);
  const isFinished = () =>
    site.list(Rollout).some(({ spec }) =>
      spec.ended && upgrade.endsWith(` ${spec.change?.revision}`)
    );
  await site.until("the upgrade finishes", isFinished, 30 * MINUTE_MS);
  await fixture.wait(2);
  const calls = site.calls.all.length;
  fail();
  const isReported = () => site.waitCodes.includes("UpgradeSuspected");
  // A pod that is new on its node has five minutes to become ready.
  await site.until("the failure is reported", isReported, 7 * MINUTE_MS);
  await fixture.wait(0.5);
  assert.equal(site.calls.all.length, calls, "the server changes no machine");
  return await fixture.ctl("explain one");
}

/** Adds a health check that gets this HTTP status. */
async function addCheck({ site }: Fixture, statusOf: () => number): Promise<void> {
  const getFromService = () =>
    Promise.resolve({ status: statusOf(), text: "", isFromApiServer: false });
  await site.stopServer();
  site.wrapPorts = (ports) => ({ ...ports, kubernetes: { ...ports.kubernetes, getFromService } });
  await site.user.edit(Cluster, CLUSTER, {}, {
    [SETTINGS.healthChecks.key]: "{name: shop, service: shop/web:80}",
  });
}

/** The simulated Leases hold a number. The time that a pod has to start is measured by their date. */
async function dateLeases({ site }: Fixture): Promise<void> {
  const { wrapPorts } = site;
  await site.stopServer();
  site.wrapPorts = (plain) => {
    const ports = wrapPorts(plain);
    const readNodeEvidence: typeof ports.kubernetes.readNodeEvidence = async (...args) => {
      const evidence = await ports.kubernetes.readNodeEvidence(...args);
      const renewTime = evidence.renewTime && new Date(Number(evidence.renewTime)).toISOString();
      return { ...evidence, renewTime };
    };
    return { ...ports, kubernetes: { ...ports.kubernetes, readNodeEvidence } };
  };
}

fullDrill("an application fails after a Talos upgrade, which is taken back", async (fixture) => {
  const { workloads, mustAnswer, listDown } = await fixture.deployApplications();
  await dateLeases(fixture);
  const output = await failAfter(fixture, "--talos 1.13.10", () => {
    mustAnswer.delete("web");
    workloads.isRefused = (app, { version }) => app === "web" && version === "1.13.10";
  });
  assert.match(output, /after the Talos upgrade to 1\.13\.10: .*web.*--talos 1\.13\.0\n/s);
  assert.doesNotMatch(output, /remove the failing health check/);
  fixture.requireInTheEnd("has the earlier Talos", ({ version }) => version === "1.13.0");
  fixture.requireInTheEnd("the applications answer", () => listDown().length === 0);
}, { ...SMALL, workers: 3 });

drill(
  "a health check fails after a Talos upgrade, and would hold the downgrade",
  async (fixture) => {
    let status = 200;
    await addCheck(fixture, () => status);
    assert.match(
      await failAfter(fixture, "--talos 1.13.10", () => status = 503),
      /after the Talos upgrade to 1\.13\.10: .*"shop".*remove the failing health check/s,
    );
    fixture.repairs.set("fixWorkload", () => (status = 200, true));
  },
  SMALL,
);

fullDrill("a health check fails after a Kubernetes upgrade, which stays", async (fixture) => {
  let status = 200;
  await addCheck(fixture, () => status);
  const output = await failAfter(fixture, "--kubernetes 1.35.1", () => status = 503);
  assert.match(output, /after the Kubernetes upgrade to 1\.35\.1: .*"shop".*cannot return/s);
  assert.doesNotMatch(output, /--kubernetes/);
  fixture.repairs.set("fixWorkload", () => (status = 200, true));
}, SMALL);
