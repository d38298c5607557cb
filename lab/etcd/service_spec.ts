// SPDX-License-Identifier: AGPL-3.0-or-later

/** The settings with which Talos 1.15 and later runs etcd. A change of them restarts it. @module */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { asText, asTree, valueAt } from "../../adapters/kubernetes/objects.ts";
import {
  ConfigSpecSchema,
  type ServiceSpecSpec,
  ServiceSpecSpecSchema,
} from "../../proto/gen/talos/resource/etcd_pb.ts";
import type { Boot } from "../boot/boot.ts";
import { defaultEtcdImage } from "../images/workload_images.ts";
import { sectionOf } from "../kubernetes/components.ts";
import { setControllerError } from "../kubernetes/controllers.ts";
import { hasEtcdControllers } from "../versions.ts";

/** The flags that Talos sets itself. With one of them in `extraArgs`, it renders no new spec. */
const DENIED: readonly string[] = `name auto-tls peer-auto-tls data-dir listen-peer-urls
  listen-client-urls listen-client-http-urls client-cert-auth cert-file key-file trusted-ca-file
  peer-client-cert-auth peer-cert-file peer-key-file peer-trusted-ca-file feature-gates
  watch-progress-notify-interval tls-min-version`.split(/\s+/);

/** With one of these fields, etcd listens only on routed addresses, which exclude the tunnel's. */
const SUBNET_FIELDS = ["listenSubnets", "advertisedSubnets", "subnet"];

/** Whether etcd is configured to listen on all addresses. */
export function listensEverywhere(boot: Boot): boolean {
  const settings = sectionOf(boot, "etcd");
  return SUBNET_FIELDS.every((field) => `${settings[field] ?? ""}` === "");
}

/** The configured etcd image, or else the default of this Talos version. */
export function etcdImageOf(boot: Boot): string {
  return asText(sectionOf(boot, "etcd").image) || defaultEtcdImage(boot.version);
}

function extraArgsOf(boot: Boot): [flag: string, values: string[]][] {
  return Object.entries(asTree(sectionOf(boot, "etcd").extraArgs))
    .map(([flag, value]) => [flag, [value].flat().map(String)]);
}

/** The error with which Talos fails to render a spec for the active configuration, if it does. */
function serviceSpecError(boot: Boot): string | undefined {
  const [flag] = extraArgsOf(boot).find(([flag]) => DENIED.includes(flag)) ?? [];
  return flag && `error building etcd arguments: extra arg "${flag}" is not allowed`;
}

/** The spec for the active configuration; `undefined` if Talos cannot render it. */
export function desiredServiceSpec(boot: Boot): ServiceSpecSpec | undefined {
  const extraArgs = extraArgsOf(boot);
  if (serviceSpecError(boot) !== undefined) return undefined;
  const address = listensEverywhere(boot) ? "0.0.0.0" : boot.core.hardware.address;
  const args = [
    `--name=${boot.hostname}`,
    `--listen-peer-urls=https://${address}:2380`,
    ...extraArgs.flatMap(([flag, values]) => values.map((value) => `--${flag}=${value}`)),
  ];
  const document = boot.config?.documents.find(({ kind }) => kind === "EtcdCAConfig");
  const accepted = [valueAt(document?.value, "acceptedCAs") ?? []].flat().map(asText);
  const authorities = new Set(
    [boot.config?.facts.etcdCa?.crt ?? "", ...accepted].map((crt) => crt.trim()),
  );
  return create(ServiceSpecSpecSchema, {
    image: etcdImageOf(boot),
    args: args.sort(),
    caFingerprint: createHash("sha256").update([...authorities].sort().join()).digest("hex"),
  });
}

/** Publishes the spec with which etcd starts; `undefined` once it has stopped for good. */
export function publishServiceSpec(boot: Boot, spec: ServiceSpecSpec | undefined): void {
  const type = "EtcdServiceSpecs.etcd.talos.dev";
  if (spec === undefined) boot.resources.remove(type, "etcd");
  else boot.resources.put(type, "etcd", ServiceSpecSpecSchema, spec);
}

/** Publishes the etcd settings of the active configuration. */
export function publishEtcdConfig(boot: Boot): void {
  const extraArgs = Object.fromEntries(
    extraArgsOf(boot).map(([flag, values]) => [flag, { values }]),
  );
  const spec = create(ConfigSpecSchema, { image: etcdImageOf(boot), extraArgs });
  boot.resources.put("EtcdConfigs.etcd.talos.dev", "etcd", ConfigSpecSchema, spec);
  if (!hasEtcdControllers(boot.version)) return;
  setControllerError(boot, "etcd.ServiceController", serviceSpecError(boot));
}
