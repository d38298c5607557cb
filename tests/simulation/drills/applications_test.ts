// SPDX-License-Identifier: AGPL-3.0-or-later
// Drills in which an application stops a rollout. Its replicas must answer throughout.

import { drill, fullDrill } from "./drill.ts";

drill("application: a patch cuts it off from its database", async (fixture) => {
  const { workloads, listDown } = await fixture.deployApplications();
  workloads.isRefused = (app, { config }) => app === "web" && config?.settings.sysctl === 1;
  await fixture.patch("route", 'machine: {sysctls: {a: "1"}}');
  fixture.requireInTheEnd("lacks the patch", ({ config }) => config?.settings.sysctl === 0);
  fixture.requireInTheEnd("the applications answer", () => listDown().length === 0);
}, { controlPlanes: 1 });

fullDrill("application: a Talos upgrade breaks it", async (fixture) => {
  const { workloads, listDown } = await fixture.deployApplications();
  workloads.isRefused = (app, { version }) => app === "web" && version === "1.13.10";
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  fixture.requireInTheEnd("the applications answer", () => listDown().length === 0);
}, { controlPlanes: 1 });

fullDrill("application: a Kubernetes upgrade breaks it", async (fixture) => {
  const { workloads, listDown } = await fixture.deployApplications();
  workloads.isRefused = (app, { config }) =>
    app === "web" && config?.images.kubelet?.endsWith("1.35.1") === true;
  await fixture.ctl("cluster upgrade one --kubernetes 1.35.1 --no-wait");
  fixture.requireInTheEnd("the applications answer", () => listDown().length === 0);
}, { controlPlanes: 1 });

fullDrill("application: its new pods start nowhere", async (fixture) => {
  const { workloads } = await fixture.deployApplications();
  workloads.hasConfigMap = false;
  fixture.repairs.set("fixWorkload", () => workloads.hasConfigMap = true);
  await fixture.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  fixture.requireInTheEnd("is upgraded", ({ version }) => version === "1.13.10");
}, { controlPlanes: 1 });
