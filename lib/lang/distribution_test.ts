// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { bootFileName, DISTRIBUTIONS, kubernetesRepository, talosInside } from "./distribution.ts";

const { alt, talos } = DISTRIBUTIONS;

Deno.test("each distribution has its own names of files and Kubernetes images", () => {
  strictEqual(
    bootFileName(alt.filePrefix, "v11.0-rc.1", "nocloud-amd64.raw.xz"),
    "alt-orchestra-11.0-rc.1-nocloud-amd64.raw.xz",
  );
  strictEqual(bootFileName(talos.filePrefix, "1.13.9", "metal-amd64.iso"), "metal-amd64.iso");
  deepStrictEqual(
    [alt, talos].flatMap(({ kubernetesRegistry }) =>
      ["kubelet", "kube-proxy"].map((name) => kubernetesRepository(kubernetesRegistry, name))
    ),
    [
      "registry.altlinux.org/p11/kubelet",
      "registry.altlinux.org/p11/kube-proxy",
      "ghcr.io/siderolabs/kubelet",
      "registry.k8s.io/kube-proxy",
    ],
  );
});

Deno.test("talosInside() does not guess the Talos version of an unknown release", () => {
  deepStrictEqual(
    ["v11.0", "11.1", "11.0-rc.1", "v1.10.7.0", "1.14.0-rc.1", ""].map(talosInside),
    ["1.12.10", undefined, undefined, "1.10.7", "1.14.0-rc.1", undefined],
  );
});
