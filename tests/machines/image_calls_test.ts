// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects } from "node:assert/strict";
import { createTestCluster } from "../../lab/testing_cluster.ts";
import { configure, failsWith, withMachine } from "../../lab/testing_machine.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { ContainerdNamespace } from "../../proto/gen/talos/common_pb.ts";
import { ImageService } from "../../proto/gen/talos/machine_pb.ts";
import { listCriImages, pullCriImage } from "../../talos/images.ts";

const { NS_CRI, NS_SYSTEM } = ContainerdNamespace;
const IMAGE = "registry.example.org/kubelet:v1.34.1";

const CALLS = {
  "v1.12.11": { ImagePull: 2, ImageList: 1 },
  "v1.13.9": { "ImageService/Pull": 2, "ImageService/List": 1 },
};

for (const [talosVersion, calls] of Object.entries(CALLS)) {
  Deno.test(`Talos ${talosVersion} pulls and lists images with ${Object.keys(calls)}`, () =>
    withMachine({ talosVersion }, async (server, emulated) => {
      const cluster = await createTestCluster();
      const config: typeof cluster.config = (type) =>
        cluster.config(type).replace(":v1.12.11", `:${talosVersion}`);
      const machine = await configure(server, emulated, { ...cluster, config });
      const credentials = await cluster.talosCredentials("os:admin");
      const channel = await server.connect(emulated.view().address, credentials);
      const clients = { machine, images: createClient(ImageService, channel) };
      const options = { signal: new AbortController().signal, timeoutMs: 120_000 };
      await pullCriImage(clients, NS_SYSTEM, IMAGE, options);
      const missing = pullCriImage(clients, NS_CRI, "registry.example.org/pause:no-tag", options);
      await rejects(missing, failsWith("notFound"));
      const images = await Array.fromAsync(listCriImages(clients, NS_SYSTEM, options));
      ok(images.some(({ name, digest }) => name === IMAGE && digest.startsWith("sha256:")));
      const made = [...emulated.calls].filter(([name]) => name.startsWith("Image"));
      deepStrictEqual(Object.fromEntries(made), calls);
    }));
}
