// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../../resources/labels.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { describeCluster } from "./cluster_show.ts";

Deno.test("cluster show has the settings of each group under its heading", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const sources = { [ANNOTATION_IMAGE_SOURCES]: '{"factory":"https://factory.example.org"}' };
  await putResource(state, FeaturesConfig, { id: "features", annotations: sources, spec: {} });
  await putResource(state, ClusterConfigVersion, {
    id: "a",
    annotations: sources,
    spec: { version: "v1.12" },
  });
  await putResource(state, LoadBalancerConfig, {
    id: "a",
    spec: { siderolinkEndpoint: "https://192.0.2.1:6443" },
  });
  const annotations = {
    "batuta.altlinux.org/auto-revert": "1m",
    "batuta.altlinux.org/talos-cluster-name": "old",
    "batuta.altlinux.org/patch-releases": "channel",
    "batuta.altlinux.org/overlay": "name: rpi\nimage: sbc",
    "batuta.altlinux.org/reboot-anyway": "always",
  };
  await putResource(state, Cluster, { id: "a", annotations, spec: { talosVersion: "1.12.9" } });
  const { data, text } = await describeCluster(state, "a");
  match(text, /^Auto-revert: +1m$/m);
  match(text, /^Talos cluster name: +old$/m);
  match(text, /^Upgrades:\n(?:.+\n)* {2}Patch releases: +channel$/m);
  match(text, /^Images:\n(?:.+\n)* {2}Board overlay: +name: rpi.+image: sbc$/m);
  match(text, /^Disruptions:\n(?:.+\n)* {2}Reboot anyway: +always$/m);
  match(JSON.stringify(data), /"auto-revert":"1m","probe-image":null/);
});
