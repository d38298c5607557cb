// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cached Talos resources about a machine's cluster. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  IdentitySpecSchema,
  InfoSpecSchema,
  MemberSpecSchema,
} from "../../proto/gen/talos/resource/cluster_pb.ts";
import { MemberSpecSchema as EtcdMemberSpecSchema } from "../../proto/gen/talos/resource/etcd_pb.ts";
import {
  KubePrismConfigSpecSchema,
  NodenameSpecSchema,
  NodeStatusSpecSchema,
} from "../../proto/gen/talos/resource/k8s_pb.ts";
import { READABLE } from "./access.ts";

/** The machine's member of etcd; the ID ends in `local`. */
export const TalosEtcdMember = defineResource({
  type: "EtcdMembers.etcd.talos.dev",
  schema: EtcdMemberSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Member ID", jsonPath: "{.memberID}" }],
  },
});

/** The identity of the machine in the discovery service; the ID ends in `local`. */
export const TalosIdentity = defineResource({
  type: "Identities.cluster.talos.dev",
  schema: IdentitySpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "ID", jsonPath: "{.nodeId}" }],
  },
});

/** The cluster that the machine says it belongs to; the ID ends in `current`. */
export const TalosInfo = defineResource({
  type: "Infos.cluster.talos.dev",
  schema: InfoSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Cluster ID", jsonPath: "{.clusterId}" }, {
      name: "Cluster Name",
      jsonPath: "{.clusterName}",
    }],
  },
});

/** The API servers that the machine's KubePrism knows; absent while KubePrism is off. */
export const TalosKubePrismConfig = defineResource({
  type: "KubePrismConfigs.kubernetes.talos.dev",
  schema: KubePrismConfigSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Endpoints", jsonPath: "{.endpoints}" }],
  },
});

/** A member of the machine's cluster as the machine sees it. */
export const TalosMember = defineResource({
  type: "Members.cluster.talos.dev",
  schema: MemberSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Hostname", jsonPath: "{.hostname}" },
      { name: "Machine Type", jsonPath: "{.machineType}" },
      { name: "OS", jsonPath: "{.operatingSystem}" },
      { name: "Addresses", jsonPath: "{.addresses}" },
    ],
  },
});

/** The machine's node as its Kubernetes reports it. */
export const TalosNodeStatus = defineResource({
  type: "NodeStatuses.kubernetes.talos.dev",
  schema: NodeStatusSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Ready", jsonPath: "{.nodeReady}" }, {
      name: "Unschedulable",
      jsonPath: "{.unschedulable}",
    }],
  },
});

/** The machine's node name in Kubernetes; the ID ends in `nodename`. */
export const TalosNodename = defineResource({
  type: "Nodenames.kubernetes.talos.dev",
  schema: NodenameSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Nodename", jsonPath: "{.nodename}" }],
  },
});
