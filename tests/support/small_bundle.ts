// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes small offline bundles from the lab's image factory and an emulated registry. @module */

import { basename } from "node:path";
import { systemClock } from "../../lib/base/clock.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { imageRegistry } from "../../lab/images/image_registry.ts";
import { systemImagesOf } from "../../lab/images/workload_images.ts";
import { DISTRIBUTIONS } from "../../lib/lang/distribution.ts";
import { parseReference } from "../../adapters/registry/reference.ts";
import { createBundle } from "../../server/services/bundles/create.ts";

/** The `imageFactory.baseUrl` of a server that imports these bundles. Nothing listens there. */
export const OFFLINE_FACTORY = "http://127.0.0.1:1";

/** Stands in for the Internet: an image factory, every registry, and the Talos release notes. */
export interface Upstream extends AsyncDisposable {
  readonly factoryUrl: string;
  readonly registryUrl: string;
  /** The value of `--system-images`. */
  readonly releaseNotes: string;
}

export async function startUpstream(
  { without = [] }: { readonly without?: readonly string[] | undefined } = {},
): Promise<Upstream> {
  const factory = await startImageFactory();
  const images = imageRegistry((name) => name.includes("missing") ? undefined : {});
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async ({ url }) => {
    const { pathname } = new URL(url);
    const version = /^\/releases\/tags\/(v.+)$/.exec(pathname)?.[1];
    const listed = version === undefined ? [] : [
      ...systemImagesOf(version).map((image) =>
        without.some((name) => image.includes(name)) ? `${image}-other` : image
      ),
      "registry.k8s.io/kube-apiserver:v1.99.0",
      `ghcr.io/siderolabs/imager:${version}`,
    ];
    const body = `# Talos ${version}\r\n\r\n## Images\r\n\r\n\`\`\`\r\n${
      listed.join("\r\n")
    }\r\n\`\`\``;
    const response = version === undefined
      ? await images(pathname) ?? new Response(null, { status: 404 })
      : Response.json({ body });
    response.headers.set("connection", "close");
    return response;
  });
  const registryUrl = `http://127.0.0.1:${server.addr.port}`;
  return {
    factoryUrl: factory.url,
    registryUrl,
    releaseNotes: `${registryUrl}/releases/tags/v{{.Version}}`,
    [Symbol.asyncDispose]: async () => {
      await server.shutdown();
      await factory.close();
    },
  };
}

export interface SmallBundle {
  /** The file to write. Its name without `.tar` is the bundle's name. */
  readonly out: string;
  readonly joinUrl?: string;
  readonly talos?: readonly string[];
  readonly kubernetes?: readonly string[];
  /** The extensions of a second installer. */
  readonly extensions?: readonly string[];
  readonly kernelArgs?: readonly string[];
  /** The texts of schematics. */
  readonly schematics?: readonly string[];
  readonly images?: readonly string[];
  readonly architectures?: readonly string[];
  /** System images, such as `etcd`, of which the bundle gets the wrong version. */
  readonly without?: readonly string[];
}

/** Creates a bundle, and returns the ID of its default schematic. */
export async function makeBundle(
  options: SmallBundle,
): Promise<{ path: string; schematic: string }> {
  const { out, joinUrl = "", talos = [], kubernetes = [], extensions } = options;
  await using upstream = await startUpstream(options);
  const cacheDirectory = `${out}.partial`;
  const { description } = await createBundle({
    out,
    cacheDirectory,
    name: basename(out, ".tar"),
    distribution: { ...DISTRIBUTIONS.talos, factory: OFFLINE_FACTORY },
    talos: talos.map((version) => ({ version, talos: version })),
    kubernetes,
    joinUrl,
    architectures: options.architectures ?? ["amd64"],
    platforms: ["metal"],
    hasSecureBoot: false,
    schematics: options.schematics ?? [],
    kernelArgs: options.kernelArgs ?? [],
    extensionSets: extensions === undefined ? [] : [extensions],
    extraImages: (options.images ?? []).map(parseReference),
    systemImages: upstream.releaseNotes,
    dictionary: undefined,
    mirrors: new Map([
      [new URL(OFFLINE_FACTORY).host, upstream.factoryUrl],
      ["*", upstream.registryUrl],
    ]),
    credentials: new Map(),
    clock: systemClock,
    signal: new AbortController().signal,
    report: () => {},
  });
  await Deno.remove(cacheDirectory, { recursive: true });
  return { path: out, schematic: description.schematics[0]?.id ?? "" };
}
