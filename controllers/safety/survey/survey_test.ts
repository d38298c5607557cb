// SPDX-License-Identifier: AGPL-3.0-or-later

// The ConfigMaps have the keys of Cilium's chart. No test runs Cilium or one of the tools.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { judgeSurvey, listUnchecked, type SurveyContext } from "./findings.ts";
import { type Survey, surveyCluster } from "./survey.ts";

function surveyOf(objects: Readonly<Record<string, Tree[]>>): Promise<Survey> {
  return surveyCluster((path) => {
    const found = objects[path.replace(/^.*\/|\?.*/g, "")];
    return found ? Promise.resolve(found) : Promise.reject(new CodedError("notFound", "No kind"));
  });
}

function codesOf(survey: Survey, context: Partial<SurveyContext> = {}): string {
  return judgeSurvey(survey, { tunnel: "planned", ...context })
    .map(({ reason, isSerious }) => `${isSerious ? "serious " : ""}${reason.code}`).join();
}

function cilium(data: Tree): Tree[] {
  return [{ metadata: { name: "cilium-config" }, data }];
}

Deno.test("the tunnel lowers the MTU unless Cilium has a fixed one, or other devices", async () => {
  const lowered = [{}, { mtu: "0" }, { devices: "e+ s+" }, { devices: "!eth1" }, {
    devices: "eth0",
    "force-device-detection": "true",
  }];
  for (const data of lowered) {
    strictEqual(codesOf(await surveyOf({ configmaps: cilium(data) })), "serious PodMTULowered");
  }
  for (const data of [{ mtu: "1500" }, { devices: "bond+,eth0" }, { devices: "!sidero+" }]) {
    strictEqual(codesOf(await surveyOf({ configmaps: cilium(data) })), "");
  }
  strictEqual(codesOf(await surveyOf({})), "");
});

Deno.test("the host firewall matters only before the tunnel exists", async () => {
  const survey = await surveyOf({ configmaps: cilium({ "enable-host-firewall": "true" }) });
  strictEqual(codesOf(survey), "serious PodMTULowered,HostFirewallEnabled");
  strictEqual(codesOf(survey, { tunnel: "present" }), "PodMTULowered");
});

Deno.test("a tool counts while it has replicas and works without the server", async () => {
  const judge = async (image: string, replicas = 1, args: string[] = []) => {
    const containers = [{ image: `registry.example.org:5000/${image}`, args }];
    const spec = { replicas, template: { spec: { containers } } };
    return codesOf(await surveyOf({ deployments: [{ spec }] }));
  };
  strictEqual(await judge("home-operations/tuppr:0.1.0@sha256:ab"), "UpgradeToolRunning");
  strictEqual(await judge("home-operations/tuppr", 0), "");
  strictEqual(await judge("fluxcd/helm-controller:v1"), "GitOpsToolRunning");
  strictEqual(await judge("cluster-autoscaler:v1"), "AutoscalerRunning");
  strictEqual(await judge("cluster-autoscaler:v1", 1, ["--cloud-provider=externalgrpc"]), "");
  strictEqual(await judge("cluster-proportional-autoscaler:v1"), "");
});

Deno.test("a subject that cannot be read is unchecked, and keeps its last value", async () => {
  const last = await surveyOf({ volumes: [{}], configmaps: cilium({}) });
  deepStrictEqual(listUnchecked(last), []);
  const survey = await surveyCluster(
    () => Promise.reject(new CodedError("permissionDenied", "Forbidden")),
    last,
  );
  strictEqual(codesOf(survey), "serious PodMTULowered");
  deepStrictEqual(survey.presets, ["longhorn"]);
  deepStrictEqual(listUnchecked(survey), [
    "the CNI's settings, upgrade tools and autoscalers, rook-ceph, longhorn, cloudnative-pg: Forbidden",
  ]);
});
