// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { create, fromBinary } from "@bufbuild/protobuf";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import { type Change, Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import type { Pairs } from "../../../resources/templates/model.ts";
import { cniChanges } from "./cni.ts";
import { editExtensions, type List, offeredNames } from "./extensions.ts";
import { losesNameservers, networkChanges, type NetworkOptions } from "./machine_network.ts";
import { nodeMetadataChanges } from "./node_metadata.ts";
import { type Member, type Patch, type Scope, withinSet } from "./scope.ts";
import { vipChanges } from "./vip.ts";

const OF_CLUSTER = { [LABEL_CLUSTER]: "c" };
const OF_WORKERS = { ...OF_CLUSTER, [LABEL_MACHINE_SET]: "c-workers" };
const OF_MACHINE = { ...OF_CLUSTER, [LABEL_CLUSTER_MACHINE]: "m" };

function memberOf(id: string, set: string, hostname = "talos-a", links = ["eth0"]): Member {
  const network = {
    hostname,
    addresses: ["192.0.2.5/24"],
    defaultGateways: ["192.0.2.1"],
    networkLinks: links.map((linuxName) => ({ linuxName, linkUp: true })),
  };
  const schematic = { extensions: ["siderolabs/i915"] };
  return {
    metadata: newMetadata(MachineStatus, id),
    spec: create(MachineStatus.schema, { network, schematic }),
    place: { ...OF_CLUSTER, [LABEL_MACHINE_SET]: set },
  };
}

const WORKER = memberOf("m", "c-workers");
const PLANE = memberOf("p", "c-control-planes");

function patchOf(id: string, labels: Pairs, text: string): Patch {
  return { metadata: { ...newMetadata(ConfigPatch, id), labels }, text };
}

function machineScope(...patches: Patch[]): Scope<Member> {
  return { labels: OF_MACHINE, members: [WORKER], patches };
}

function clusterScope(...patches: Patch[]): Scope<Member> {
  return { labels: OF_CLUSTER, members: [WORKER, PLANE], patches };
}

/** The content of each written resource by ID; `null` for a deletion. */
function written(changes: readonly Change[]): Record<string, unknown> {
  return Object.fromEntries(changes.map(({ operation, ref, resource }) => {
    if (operation === Operation.DELETE) return [ref?.id, null];
    const { metadata, protoSpec } = RawResource.fromWire(resource);
    return [
      metadata.id,
      metadata.type === ConfigPatch.type
        ? structuredClone(parseValues(fromBinary(ConfigPatch.schema, protoSpec).data)[0])
        : fromBinary(ExtensionsConfiguration.schema, protoSpec).extensions,
    ];
  }));
}

function network(options: NetworkOptions, scope = machineScope(), member = WORKER) {
  return written(networkChanges(scope, member, options));
}

Deno.test("a static IP keeps the present subnet, gateway and interface", () => {
  const routes = [{ network: "0.0.0.0/0", gateway: "192.0.2.1" }];
  const interfaces = [{ interface: "eth0", dhcp: false, addresses: ["192.0.2.21/24"], routes }];
  deepStrictEqual(network({ staticIp: [" 192.0.2.21 "] }), {
    "900-static-ip-eth0-c-m": { machine: { network: { interfaces } } },
  });
});

Deno.test("a static IP that would cut the machine off, or add to another one, is refused", () => {
  const staticIp = ["198.51.100.2/24"];
  throws(() => network({ staticIp }), /pass --gateway/);
  throws(() => network({ staticIp, gateway: ["192.0.2.1"] }), /is outside of/);
  const twoLinks = memberOf("m", "c-workers", "talos-a", ["eth0", "eth1"]);
  throws(() => network({ staticIp }, machineScope(), twoLinks), /pass --interface/);
  const own = patchOf("own", OF_MACHINE, "{kind: LinkConfig, name: eth0, addresses: []}");
  throws(() => network({ staticIp: ["192.0.2.21"] }, machineScope(own)), /patch "own" has/);
});

Deno.test("a machine that leaves DHCP keeps the host name of its lease", () => {
  const named = memberOf("m", "c-workers", "db-1");
  deepStrictEqual(
    network({ staticIp: ["192.0.2.21"] }, machineScope(), named)["900-hostname-c-m"],
    { machine: { network: { hostname: "db-1" } } },
  );
});

Deno.test("a setting from before the machine joined moves into its cluster", () => {
  const early = patchOf("900-hostname-m", { [LABEL_MACHINE]: "m" }, "{}");
  deepStrictEqual(network({ hostname: "DB-2" }, machineScope(early)), {
    "900-hostname-c-m": { machine: { network: { hostname: "db-2" } } },
    "900-hostname-m": null,
  });
  deepStrictEqual(network({ hostname: "none" }, machineScope(early)), { "900-hostname-m": null });
  throws(() => network({ hostname: "db_2" }), /must be a DNS name/);
});

Deno.test("labels and taints are edited one by one, and the last removal deletes the patch", () => {
  const scope = machineScope(
    patchOf("900-node-labels-c-m", OF_MACHINE, "machine: {nodeLabels: {a: b, old: x}}"),
    patchOf("900-node-taints-c-m", OF_MACHINE, "machine: {nodeTaints: {t: NoSchedule}}"),
    patchOf("rack", OF_WORKERS, "machine: {nodeLabels: {rack: r1}}"),
  );
  const edit = (nodeLabel: string[], nodeTaint: string[] = []) =>
    written(nodeMetadataChanges(scope, { nodeLabel, nodeTaint }));
  deepStrictEqual(edit(["n=1,old-"], ["t:NoSchedule-"]), {
    "900-node-labels-c-m": { machine: { nodeLabels: { a: "b", n: "1" } } },
    "900-node-taints-c-m": null,
  });
  deepStrictEqual(edit([], ["t-", "a-b=c-d:noexecute"]), {
    "900-node-taints-c-m": { machine: { nodeTaints: { "a-b": "c-d:NoExecute" } } },
  });
  throws(() => edit(["rack-"]), /patch "rack" has/);
  throws(() => edit(["absent-"]), /no config patch sets it/);
  throws(() => edit([], ["gpu=yes"]), /with one of the effects/);
});

Deno.test("a VIP is not removed while it is the endpoint", () => {
  const own = patchOf("900-vip-c-control-planes", OF_CLUSTER, "name: 192.0.2.10");
  const set = (vip: string, endpoint?: string, talos = "1.13.9") =>
    written(
      vipChanges(withinSet(clusterScope(own), "c-control-planes"), { talos, endpoint }, { vip }),
    );
  deepStrictEqual(set("192.0.2.11")[own.metadata.id], {
    apiVersion: "v1alpha1",
    kind: "Layer2VIPConfig",
    name: "192.0.2.11",
    link: "eth0",
  });
  deepStrictEqual(set("none"), { [own.metadata.id]: null });
  throws(() => set("none", "https://192.0.2.10:6443"), /is the control plane endpoint/);
  throws(() => set("192.0.2.11", undefined, "1.11.5"), /needs Talos 1.12/);
});

function linked(member: Member, links: Record<string, string>): Member {
  return { ...member, links: Object.entries(links).map(([name, prefix]) => ({ name, prefix })) };
}

Deno.test("a static IP goes to the link in its subnet, and never to the parent of a VLAN", () => {
  const idsOf = (address: string, member: Member, scope = machineScope()) =>
    Object.keys(network({ staticIp: [address], gateway: ["none"] }, scope, member)).join();
  const vlan = linked(WORKER, { "eth0.7": "192.0.2.5/24" });
  strictEqual(idsOf("192.0.2.21", vlan), "900-static-ip-eth0.7-c-m");
  strictEqual(idsOf("198.51.100.2/24", vlan), "900-static-ip-eth0.7-c-m");
  const two = linked(memberOf("m", "c-workers", "talos-a", ["eth0", "eth1"]), {
    eth0: "10.0.0.5/24",
    eth1: "192.0.2.5/24",
  });
  strictEqual(idsOf("192.0.2.21", two), "900-static-ip-eth1-c-m");
  throws(() => idsOf("198.51.100.2/24", two), /pass --interface/);
  const own = patchOf("900-static-ip-eth1-c-m", OF_MACHINE, "{}");
  strictEqual(idsOf("none", two, machineScope(own)), own.metadata.id);
});

Deno.test("a control plane whose link has another name gets the VIP in a patch of its own", () => {
  const members = Object.entries({ p: "eno1", q: "enp1s0", r: "enp1s0" }).map(([id, link]) =>
    linked(memberOf(id, "c-control-planes"), { other: "10.0.0.5/24", [link]: "192.0.2.5/24" })
  );
  const set = (vip: string, ...patches: Patch[]) =>
    written(vipChanges(
      withinSet({ labels: OF_CLUSTER, members, patches }, "c-control-planes"),
      { talos: "1.13.9", endpoint: undefined },
      { vip },
    ));
  const vip = { apiVersion: "v1alpha1", kind: "Layer2VIPConfig", name: "192.0.2.10" };
  deepStrictEqual(set("192.0.2.10"), {
    "900-vip-c-control-planes": { ...vip, link: "enp1s0" },
    "900-vip-c-p": { ...vip, link: "eno1" },
  });
  deepStrictEqual(set("none", patchOf("900-vip-c-p", OF_CLUSTER, "{}")), { "900-vip-c-p": null });
});

Deno.test("the return to Flannel is refused while another patch turns it off", () => {
  const other = patchOf("mine", OF_CLUSTER, "cluster: {network: {cni: {name: none}}}");
  throws(() => cniChanges(clusterScope(other), [], { hasFlannel: true }), /patch "mine" has/);
});

Deno.test("a key in a comment, a file or another setting does not count as the setting", () => {
  const scope = machineScope(patchOf(
    "other",
    OF_CLUSTER,
    `# hostname: old
machine:
  nodeLabels: {hostname: a}
  files: [{content: "{cni: x, rack: r1, nameservers: []}"}]`,
  ));
  const staticIp = ["192.0.2.21"];
  const changes = network({ staticIp }, scope, memberOf("m", "c-workers", "db-1"));
  deepStrictEqual(changes["900-hostname-c-m"], { machine: { network: { hostname: "db-1" } } });
  strictEqual(losesNameservers(scope, { staticIp }), true);
  deepStrictEqual(cniChanges(scope, [], { hasFlannel: true }), []);
  throws(() => nodeMetadataChanges(scope, { nodeLabel: ["rack-"] }), /no config patch sets it/);
});

Deno.test("a setting is found in either form, however its keys are written", () => {
  const having = (text: string) => machineScope(patchOf("mine", OF_CLUSTER, `{}\n---\n${text}`));
  for (
    const text of ["machine: {network: {'hostname' : a}}", "{kind: HostnameConfig, hostname: a}"]
  ) {
    throws(() => network({ hostname: "none" }, having(text)), /patch "mine" has/);
  }
  for (
    const text of [
      "cluster: {network: {'cni': {name: none}}}",
      "{kind: KubeFlannelCNIConfig, $patch: delete}",
    ]
  ) {
    throws(() => cniChanges(having(text), [], { hasFlannel: true }), /patch "mine" has/);
  }
  for (
    const text of [
      "machine: {network: {nameservers: [a]}}",
      "{kind: ResolverConfig, nameservers: [{address: a}]}",
    ]
  ) {
    strictEqual(losesNameservers(having(text), { staticIp: ["192.0.2.21"] }), false);
  }
  for (
    const text of [
      "machine: {nodeLabels: {a.b/c: d}}",
      "{kind: KubeNodeConfig, labels: {a.b/c: d}}",
    ]
  ) {
    throws(() => nodeMetadataChanges(having(text), { nodeLabel: ["a.b/c-"] }), /patch "mine" has/);
  }
});

function listOf(id: string, labels: Pairs, ...extensions: string[]): List {
  const type = ExtensionsConfiguration;
  return {
    metadata: { ...newMetadata(type, id), labels },
    spec: create(type.schema, { extensions }),
  };
}

Deno.test("an extension reaches every machine of the scope, which keeps its others", () => {
  const add = (scope: Scope<Member>, ...lists: List[]) =>
    written(editExtensions(scope, lists, { added: ["siderolabs/zfs"], removed: [] }));
  deepStrictEqual(add(clusterScope(), listOf("own", OF_WORKERS, "btrfs")), {
    "schematic-c": ["siderolabs/i915", "siderolabs/zfs"],
    "own": ["btrfs", "siderolabs/zfs"],
  });
  deepStrictEqual(add(machineScope(), listOf("all", OF_CLUSTER, "btrfs", "zfs")), {
    "schematic-m": ["btrfs", "zfs"],
  });
  const remove = (name: string) =>
    written(
      editExtensions(withinSet(clusterScope(), "c-workers"), [], { added: [], removed: [name] }),
    );
  deepStrictEqual(remove("i915"), { "schematic-c-workers": [] });
  throws(() => remove("zfs"), /the machines have siderolabs\/i915/);
});

Deno.test("an extension that the factory lacks is refused, with the nearest name", () => {
  const offered = ["siderolabs/iscsi-tools"];
  strictEqual(offeredNames([" ISCSI-tools"], offered, "1.13.9").join(), offered.join());
  throws(() => offeredNames(["siderolabs/iscsi-tool"], offered, "1.13.9"), /mean "iscsi-tools"/);
});
