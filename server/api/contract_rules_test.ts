// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the rules of a ClusterConfigVersionContract, and of the Cluster beside it.

import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersionContract } from "../../resources/cluster/contract.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { annotationField } from "../../resources/rules.ts";
import { type Case, IMPORTING, INACTIVE, of, testRules, VERSIONS } from "./testing_rules.ts";

const { key } = SETTINGS.contract;
const OLDER_TALOS = { ...VERSIONS, talosVersion: "1.11.5" };
const MARK = 'metadata.annotations["batuta.altlinux.org/inactive"]';

function request(id: string, version: string, refused?: string, more: Partial<Case> = {}): Case {
  const type = ClusterConfigVersionContract;
  return { ...of({ type, id, spec: { version }, refused: refused ? [refused] : [] }), ...more };
}

function cluster(id: string, refused?: string, more: Partial<Case> = {}): Case {
  const verb = id === "planned" ? "create" : "update";
  return {
    ...of({ type: Cluster, verb, id, spec: VERSIONS, refused: refused ? [refused] : [] }),
    ...more,
  };
}

testRules([
  request("new", "v1.13"),
  request("new", "1.13", "spec.version"),
  request("new", "", "spec.version"),
  request("raised", "v1.10"),
  request("raised", "v1.9", "spec.version"),
  request("raised", "v1.13", "spec.version"),
  request("behind", "v1.11"),
  request("behind", "v1.12", "spec.version"),
  request("importing", "v1.12", "spec.version"),
  request("annotated", "v1.11"),
  request("annotated", "v1.12", "spec.version"),
  request("requested", "v1.12", undefined, { verb: "destroy" }),

  cluster("planned"),
  cluster("planned", '"planned"', { spec: OLDER_TALOS }),
  cluster("planned", '"planned"', { annotations: IMPORTING }),
  cluster("planned", annotationField(key), { annotations: { [key]: "v1.11" } }),
  cluster("requested", undefined, { annotations: { [key]: "v1.12" } }),
  cluster("requested", annotationField(key), { annotations: { [key]: "v1.11" } }),
  cluster("requested", "spec.talosVersion", { spec: OLDER_TALOS }),

  cluster("inactive", undefined, { annotations: { [key]: "v1.11" } }),
  request("inactive", "v1.13", undefined, { verb: "update", annotations: { ...INACTIVE, a: "b" } }),
  request("inactive", "v1.12", MARK, { verb: "update", annotations: INACTIVE }),
  request("inactive", "v1.13", "spec.version", { verb: "update" }),
  request("inactive", "v1.12", undefined, { verb: "update" }),
  request("inactive", "v1.13", undefined, { verb: "destroy" }),
  request("new", "v1.12", MARK, { annotations: INACTIVE }),
]);
