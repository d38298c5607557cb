// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// Drills in which an application stops a rollout. Its replicas must answer throughout.

import { drill } from "./drill.ts";

drill("application: a patch cuts it off from its database", async (scene) => {
  const { workloads, listDown } = await scene.deployApplications();
  workloads.isRefused = (app, { config }) => app === "web" && config?.settings.sysctl === 1;
  await scene.patch("route", 'machine: {sysctls: {a: "1"}}');
  scene.requireInTheEnd("lacks the patch", ({ config }) => config?.settings.sysctl === 0);
  scene.requireInTheEnd("the applications answer", () => listDown().length === 0);
}, { controlPlanes: 1 });

drill("application: a Talos upgrade breaks it", async (scene) => {
  const { workloads, listDown } = await scene.deployApplications();
  workloads.isRefused = (app, { version }) => app === "web" && version === "1.13.10";
  await scene.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  scene.requireInTheEnd("the applications answer", () => listDown().length === 0);
}, { controlPlanes: 1 });

drill("application: a Kubernetes upgrade breaks it", async (scene) => {
  const { workloads, listDown } = await scene.deployApplications();
  workloads.isRefused = (app, { config }) =>
    app === "web" && config?.images.kubelet?.endsWith("1.35.1") === true;
  await scene.ctl("cluster upgrade one --kubernetes 1.35.1 --no-wait");
  scene.requireInTheEnd("the applications answer", () => listDown().length === 0);
}, { controlPlanes: 1 });

drill("application: its new pods start nowhere", async (scene) => {
  const { workloads } = await scene.deployApplications();
  workloads.hasConfigMap = false;
  scene.repairs.set("fixWorkload", () => workloads.hasConfigMap = true);
  await scene.ctl("cluster upgrade one --talos 1.13.10 --no-wait");
  scene.requireInTheEnd("is upgraded", ({ version }) => version === "1.13.10");
}, { controlPlanes: 1 });
