// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { ExposedService, KubernetesServices } from "../../../resources/kubernetes/services.ts";
import { exposedServicesController } from "./exposed.ts";

function service(name: string, port: string, prefix: string) {
  return { namespace: "ns", name, annotations: { port, prefix }, ports: ["80", "http"] };
}

Deno.test("exposed services keep their names, and each bad entry is refused alone", async () => {
  await using harness = startHarness(
    exposedServicesController({ workloadOrigin: "https://example.org" }),
  );
  const web = service("web", " 30001:http,, 30000 ,x,50000", " Shop ");
  await harness.create(KubernetesServices, "a", { services: [web] });
  await harness.settled();
  await harness.update(KubernetesServices, "a", {
    services: [service("late", "30000", "late"), web],
  });
  await harness.create(KubernetesServices, "b", { services: [service("web", "30000", "shop")] });
  await harness.settled();
  deepStrictEqual((await harness.list(ExposedService)).map(({ spec }) => spec.url || spec.error), [
    "the host port 30000 is taken by a/web.ns",
    "https://shop.example.org",
    "https://shop-30001.example.org",
    '"x" is not HOST_PORT or HOST_PORT:SERVICE_PORT; the port 50000 belongs to Talos or Kubernetes',
    "the prefix shop is taken by another cluster",
  ]);
});
