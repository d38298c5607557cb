// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates an offline bundle on a connected host, which needs no server. @module */

import { Buffer } from "node:buffer";
import { CodedError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import {
  namesSchematic,
  PLAIN_SCHEMATIC,
} from "../../../controllers/config/install/install_image.ts";
import {
  bootFileName,
  type Distribution,
  kubernetesRepository,
} from "../../../lib/lang/distribution.ts";
import { installerTemplateOf } from "../../../lib/lang/template/installer.ts";
import { writeArchive } from "../../../adapters/registry/archive.ts";
import { withLock, writeBlob } from "../../../adapters/registry/blobs.ts";
import { collectFile, collectImage, type Collection } from "../../../adapters/registry/collect.ts";
import {
  BUNDLE_FORMAT,
  type BundledImage,
  type BundledSchematic,
  type BundledTalos,
  checkBundleName,
  type Description,
  parseDescription,
} from "../../../adapters/registry/description.ts";
import type { Transfer } from "../../../adapters/registry/download.ts";
import { type Content, digestOf } from "../../../adapters/registry/manifest.ts";
import { connectOrigins, type Endpoint } from "../../../adapters/registry/origin.ts";
import {
  formatReference,
  type ImageReference,
  parseReference,
  registryUrl,
} from "../../../adapters/registry/reference.ts";
import { whyNoKubernetesOn } from "../../../resources/talos/compatibility.ts";
import { connectImageFactory } from "../../api/schematics.ts";
import { type SchematicChoice, uploadSchematics } from "./bundle_schematics.ts";
import { installerName } from "./installer_name.ts";
import { KUBERNETES_COMPONENTS, readSystemImages } from "./system_images.ts";

/** The content of a new bundle, and how to get it. */
export interface BundleRequest extends SchematicChoice, Transfer {
  readonly out: string;
  readonly name: string;
  /** Keeps the downloads between runs. */
  readonly cacheDirectory: string;
  readonly distribution: Distribution;
  readonly talos: readonly { readonly version: string; readonly talos: string }[];
  readonly kubernetes: readonly string[];
  readonly architectures: readonly string[];
  readonly platforms: readonly string[];
  readonly hasSecureBoot: boolean;
  readonly extraImages: readonly ImageReference[];
  /** The file or URL that lists the system images of `{{.Version}}`. */
  readonly systemImages: string;
  readonly dictionary: Uint8Array | undefined;
  /** URLs to download from instead of a host, or instead of every registry (`*`). */
  readonly mirrors: ReadonlyMap<string, string>;
  /** `user:password` in base64, by host. */
  readonly credentials: ReadonlyMap<string, Secret>;
  /** Announces a download. */
  report(subject: string): void;
}

/** The state of one run. */
interface Run {
  readonly request: BundleRequest;
  readonly collection: Collection;
  readonly images: Map<string, BundledImage>;
  readonly schematics: Map<string, BundledSchematic>;
}

/** Downloads everything and writes the archive. Returns its description, digest and size. */
export async function createBundle(
  request: BundleRequest,
): Promise<Content & { readonly description: Description }> {
  checkBundleName(request.name);
  checkVersions(request);
  return await withLock(request.cacheDirectory, async () => {
    const description = await collectAll(request);
    return { ...await writeArchive(request.out, description, request.cacheDirectory), description };
  });
}

async function collectAll(request: BundleRequest): Promise<Description> {
  const { name, cacheDirectory: root, clock, signal, dictionary } = request;
  const origins = connectOrigins((host) => endpointOf(request, host));
  const collection = { root, origins, clock, signal };
  const run: Run = { request, collection, images: new Map(), schematics: new Map() };
  // Mistakes in the request should show before the first large download.
  const plans = [];
  for (const release of request.talos) plans.push(await planRelease(run, release));
  const talos = [];
  for (const plan of plans) talos.push(await collectRelease(run, plan));
  const kubernetes = [];
  for (const version of request.kubernetes) {
    const images = KUBERNETES_COMPONENTS.map((component) =>
      `${kubernetesRepository(request.distribution.kubernetesRegistry, component)}:v${version}`
    );
    kubernetes.push({ version, images: await addRequired(run, images.map(parseReference)) });
  }
  for (const image of request.extraImages) await addImage(run, image);
  const dictionaryBlob = dictionary && { digest: digestOf(dictionary), size: dictionary.length };
  if (dictionary && dictionaryBlob) await writeBlob(root, dictionaryBlob, [dictionary]);
  return parseDescription(new TextEncoder().encode(JSON.stringify({
    format: BUNDLE_FORMAT,
    name,
    createdAt: new Date().toISOString(),
    talos,
    kubernetes,
    schematics: [...run.schematics.values()],
    images: [...run.images.values()],
    dictionary: dictionaryBlob,
  })));
}

/** A bundle may bring only one of the two, to complete the bundles that a site already has. */
function checkVersions({ talos, kubernetes }: BundleRequest): void {
  for (const release of kubernetes.length === 0 ? [] : talos) {
    const reasons = kubernetes.map((version) => whyNoKubernetesOn(release.talos, version));
    if (reasons.includes(undefined)) continue;
    throw new CodedError(
      "invalidArgument",
      `No Kubernetes version of the bundle runs on ${release.version}: ${reasons.join("; ")}`,
    );
  }
}

function endpointOf({ mirrors, credentials, distribution }: BundleRequest, host: string): Endpoint {
  const factory = new URL(distribution.factory);
  const isFactory = host === factory.host;
  const mirror = mirrors.get(host) ?? (isFactory ? undefined : mirrors.get("*"));
  if (mirror !== undefined) {
    return { url: mirror, isMirror: true, credentials: credentials.get(new URL(mirror).host) };
  }
  return {
    url: isFactory ? factory.origin : registryUrl(host),
    credentials: credentials.get(host),
  };
}

/** The URL and credentials of the factory's HTTP API. */
function factoryOf(request: BundleRequest): Endpoint {
  const { factory } = request.distribution;
  const endpoint = endpointOf(request, new URL(factory).host);
  return endpoint.isMirror ? endpoint : { ...endpoint, url: factory };
}

async function planRelease({ request }: Run, release: BundleRequest["talos"][number]) {
  const { version } = release;
  const systemImages = await readSystemImages(request.systemImages, version, request);
  if (!namesSchematic(installerTemplateOf(request.distribution.installerImage))) {
    const schematics = [{ id: PLAIN_SCHEMATIC, text: "", extensions: [] }];
    return { release, systemImages, schematics, isPrebuilt: true };
  }
  const { url: baseUrl, credentials } = factoryOf(request);
  const [username = "", ...password] = Buffer.from(credentials?.reveal() ?? "", "base64")
    .toString().split(":");
  const factory = connectImageFactory({
    baseUrl,
    username,
    password: credentials && new Secret(password.join(":")),
  });
  const schematics = await uploadSchematics(factory, request, version, request.signal);
  return { release, systemImages, schematics, isPrebuilt: false };
}

async function collectRelease(
  run: Run,
  { release, systemImages, schematics, isPrebuilt }: Awaited<ReturnType<typeof planRelease>>,
): Promise<BundledTalos> {
  const { distribution, platforms, hasSecureBoot } = run.request;
  const installers = schematics.flatMap(({ id: schematic }) =>
    platforms.flatMap((platform) =>
      (hasSecureBoot ? [false, true] : [false]).map((secureBoot) => {
        const variant = { schematic, platform, secureBoot };
        return { ...variant, image: installerName(distribution, release, variant) };
      })
    )
  );
  await addRequired(run, installers.map(({ image }) => parseReference(image)));
  const files = [];
  for (const schematic of schematics) {
    run.schematics.set(schematic.id, schematic);
    if (!isPrebuilt) files.push(...await collectBootFiles(run, release.version, schematic.id));
  }
  return { ...release, installers, files, systemImages: await addRequired(run, systemImages) };
}

async function collectBootFiles({ request, collection }: Run, version: string, schematic: string) {
  const { url, credentials } = factoryOf(request);
  const headers = credentials ? { authorization: `Basic ${credentials.reveal()}` } : {};
  const files: BundledTalos["files"] = [];
  for (const architecture of request.architectures) {
    const names = [
      ["kernel", `kernel-${architecture}`],
      ["initramfs", `initramfs-${architecture}.xz`],
      ["cmdline", `cmdline-metal-${architecture}`],
    ] as const;
    for (const [kind, name] of names) {
      const remote = bootFileName(request.distribution.filePrefix, version, name);
      const source = `${url}/image/${schematic}/v${version}/${remote}`;
      request.report(source);
      const content = await collectFile(collection, source, headers);
      files.push({ ...content, schematic, architecture, kind, name });
    }
  }
  return files;
}

async function addImage(run: Run, at: ImageReference): Promise<BundledImage> {
  const reference = formatReference(at);
  const known = run.images.get(reference);
  if (known !== undefined) return known;
  run.request.report(reference);
  const image = await collectImage(run.collection, at, run.request.architectures);
  run.images.set(reference, image);
  return image;
}

/** Adds images that every architecture needs, and returns their references. */
async function addRequired(run: Run, images: readonly ImageReference[]): Promise<string[]> {
  for (const at of images) {
    const { reference, architectures } = await addImage(run, at);
    const lacking = run.request.architectures.find((each) => !architectures.includes(each));
    if (lacking === undefined) continue;
    throw new CodedError("notFound", `The image ${reference} is not built for linux/${lacking}`);
  }
  return images.map(formatReference);
}
