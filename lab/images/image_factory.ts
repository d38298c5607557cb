// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An emulated Talos Image Factory. It stores schematics, and acts as the registry for installer
 * images.
 *
 * @module
 */

import { join } from "node:path";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import type { DistributionId } from "../../lib/lang/distribution.ts";
import { ALT_RELEASES, matchesDistribution } from "./alt_orchestra.ts";
import { bootFile } from "./boot_files.ts";
import { imageRegistry, SCHEMATIC_LABEL } from "./image_registry.ts";
import { readSchematic, type Schematic } from "./schematic.ts";

/** A running factory. */
export interface ImageFactory extends AsyncDisposable {
  /** The base URL, without a trailing slash. */
  readonly url: string;
  /** Whether images can be pulled. Schematics are always accepted. */
  hasImages: boolean;
  close(): Promise<void>;
}

export interface ImageFactoryOptions {
  /** Defaults to a free port. */
  readonly port?: number;
  /** Where schematics are persisted. If absent, they are kept only in memory. */
  readonly directory?: string;
  /** Whose versions and extensions the factory lists. Defaults to `talos`. */
  readonly distribution?: DistributionId;
  /** The listed releases, in place of those of the distribution. */
  readonly versions?: readonly string[];
}

const VERSIONS = ["v1.12.11", "v1.13.0", "v1.13.9", "v1.14.0-rc.1", "v1.14.0"];

/** Starts a factory on loopback. */
export async function startImageFactory(
  { port = 0, directory, distribution = "talos", versions }: ImageFactoryOptions = {},
): Promise<ImageFactory> {
  // The empty schematic always exists.
  const texts = ["", ...directory === undefined ? [] : await readStoredSchematics(directory)];
  const known = new Map(texts.map(readSchematic).map((each) => [each.id, each]));
  const keep = async (schematic: Schematic): Promise<void> => {
    const path = directory && join(directory, `${schematic.id}.yaml`);
    // Schematics contain join tokens, so only the owner may read the files.
    if (path !== undefined) await Deno.writeTextFile(path, schematic.text, { mode: 0o600 });
    known.set(schematic.id, schematic);
  };
  const hostname = "127.0.0.1";
  let hasImages = true;
  const serveImage = imageFiles((id) => hasImages ? known.get(id) : undefined);
  const server = Deno.serve(
    { hostname, port, onListen: () => {} },
    async (request) =>
      await serveImage(request) ??
        answer(request, hasImages ? known : new Map(), keep, {
          distribution,
          ...versions && { versions },
        }),
  );
  const close = (): Promise<void> => server.shutdown();
  return {
    url: `http://${hostname}:${server.addr.port}`,
    get hasImages() {
      return hasImages;
    },
    set hasImages(value) {
      hasImages = value;
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}

async function readStoredSchematics(directory: string): Promise<string[]> {
  await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
  const texts: string[] = [];
  for await (const { name } of Deno.readDir(directory)) {
    if (name.endsWith(".yaml")) texts.push(await Deno.readTextFile(join(directory, name)));
  }
  return texts;
}

/** Serves the installer images and the boot files of schematics. */
function imageFiles(find: (id: string) => Schematic | undefined) {
  const registry = imageRegistry((name, tag) => {
    const schematic = find(/^[\w-]*installer[\w-]*\/(\w+)$/.exec(name)?.[1] ?? "");
    if (schematic === undefined || !matchesDistribution(`/${name}:${tag}`)) return undefined;
    return {
      [SCHEMATIC_LABEL]: schematic.text,
      "alpha.talos.dev/version": ALT_RELEASES.get(tag) ?? tag,
    };
  });
  return async ({ url }: Request): Promise<Response | undefined> => {
    const { pathname } = new URL(url);
    const [, id = "", version = "", name = ""] =
      /^\/image\/(\w+)\/(v[^/]+)\/(.+)$/.exec(pathname) ?? [];
    const schematic = find(id);
    const file = schematic && bootFile(schematic, version, name);
    const response = file === undefined ? await registry(pathname) : new Response(file);
    response?.headers.set("connection", "close");
    return response;
  };
}

async function answer(
  request: Request,
  known: ReadonlyMap<string, Schematic>,
  keep: (schematic: Schematic) => Promise<void>,
  { distribution, versions: listed }: ImageFactoryOptions,
): Promise<Response> {
  const { pathname, searchParams } = new URL(request.url);
  // A keep-alive connection would block the server's shutdown.
  const headers = { connection: "close" };
  if (pathname === "/schematics" && request.method === "POST") {
    try {
      const schematic = readSchematic(await request.text());
      await keep(schematic);
      const { id, text } = schematic;
      return Response.json({ id, schematic: text }, { status: 201, headers });
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
      return new Response(formatError(error), { status: 400, headers });
    }
  }
  if (/^\/version\/v[^/]+\/extensions\/official$/.test(pathname)) {
    const vendor = distribution === "alt" ? "alt-orchestra" : "siderolabs";
    const names = [`${vendor}/iscsi-tools`, `${vendor}/qemu-guest-agent`];
    return Response.json(names.map((name) => ({ name, ref: `${name}:v1.0.0` })), { headers });
  }
  if (/^\/version\/v[^/]+\/overlays\/official$/.test(pathname)) {
    return Response.json([{ name: "rpi_generic", image: "siderolabs/sbc-raspberrypi" }], {
      headers,
    });
  }
  if (pathname === "/versions") {
    const versions = listed ?? (distribution === "alt" ? [...ALT_RELEASES.keys()] : VERSIONS);
    return Response.json(searchParams.has("broken") ? ["v1.13.0"] : versions, { headers });
  }
  const schematic = known.get(/^\/schematics\/([0-9a-f]{64})$/.exec(pathname)?.[1] ?? "");
  return request.method === "GET" && schematic !== undefined
    ? new Response(schematic.text, { headers: { ...headers, "content-type": "application/yaml" } })
    : new Response("not found", { status: 404, headers });
}
