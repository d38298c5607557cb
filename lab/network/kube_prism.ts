// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the API servers that KubePrism balances between. @module */

import { create } from "@bufbuild/protobuf";
import {
  KubePrismConfigSpecSchema,
  KubePrismEndpointsSpecSchema,
} from "../../proto/gen/talos/resource/k8s_pb.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import { kubePrismPort } from "../node/settings.ts";
import { hostOf } from "./reach.ts";

const ENDPOINTS = ["KubePrismEndpoints.kubernetes.talos.dev", "k8s-cluster"] as const;
const CONFIG = ["KubePrismConfigs.kubernetes.talos.dev", "k8s-loadbalancer-config"] as const;

/**
 * The endpoints are the cluster's, a control plane's own API server, and the discovered control
 * planes. The configuration repeats them, and exists only while KubePrism is on.
 */
export function publishKubePrism(boot: Boot): void {
  const { config, resources, discoveredApiServers } = boot;
  const url = URL.parse(config?.facts.endpoint ?? "");
  if (config === undefined || url === null) return;
  const endpoints = [
    { host: hostOf(url), port: Number(url.port || 443) },
    ...isControlPlane(boot) ? [{ host: "localhost", port: 6443 }] : [],
    ...[...discoveredApiServers.keys()].sort()
      .flatMap((name) => discoveredApiServers.get(name) ?? []),
  ];
  const list = create(KubePrismEndpointsSpecSchema, { endpoints });
  resources.put(...ENDPOINTS, KubePrismEndpointsSpecSchema, list);
  boot.core.changed.fire();
  const port = kubePrismPort(config.documents);
  if (port === undefined) return resources.remove(...CONFIG);
  const spec = { host: "127.0.0.1", port: BigInt(port), endpoints };
  resources.put(...CONFIG, KubePrismConfigSpecSchema, create(KubePrismConfigSpecSchema, spec));
}
