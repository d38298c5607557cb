// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta bundle create`: validates the options, and reports the downloads. @module */

import { basename } from "node:path";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { formatMachineApiUrl } from "../../lib/lang/config/address.ts";
import type { Parsed } from "../../lib/lang/config/schema.ts";
import {
  parseMachineApiUrl,
  parseOneOf,
  parseVersion,
  parseWebUrl,
} from "../../lib/lang/config/values.ts";
import { type Distribution, DISTRIBUTIONS, talosInside } from "../../lib/lang/distribution.ts";
import { formatSize } from "../../lib/lang/size.ts";
import { readText } from "../input_file.ts";
import { usageError } from "../usage.ts";
import type { CreateOptions } from "./create_options.ts";
import { readDockerCredentials } from "./docker_credentials.ts";

const DICTIONARY_TIMEOUT_MS = 60_000;

/** The items of an option that may be repeated, or hold a list. */
function itemsOf(values: readonly string[] = []): string[] {
  return [...new Set(values.flatMap((value) => value.split(/[\s,]+/)).filter(Boolean))];
}

function valid<T>(option: string, value: string, parse: (value: string) => Parsed<T>): T {
  const parsed = parse(value);
  if ("ok" in parsed) return parsed.ok;
  throw usageError(`${option} ${parsed.rule.replace(", in quotes", "")}: got "${value}"`);
}

function readRelease(item: string): { version: string; talos: string } {
  const [version = "", given] = item.split("=").map((each) => valid("--talos", each, parseVersion));
  const talos = given ?? talosInside(version);
  if (talos !== undefined) return { version, talos };
  throw usageError(
    `the Talos version inside ${version} is unknown: write --talos ${version}=1.N.N`,
  );
}

function readMirror(item: string): [string, string] {
  const [, host, url] = /^\s*([^=\s]+)\s*=(.*)$/.exec(item) ?? [];
  if (host === undefined || url === undefined) throw usageError("--mirror must be HOST=URL");
  if (url.includes("@")) throw usageError('--mirror takes no credentials: use "docker login"');
  return [host.toLowerCase(), valid("--mirror", url, parseWebUrl)];
}

/** Never repeats the URL, which may contain a join token. */
function readJoinUrl(text = ""): string {
  if (text === "") return "";
  const [address = "", ...query] = text.trim().split("?");
  const parsed = parseMachineApiUrl(address);
  if ("ok" in parsed) return [formatMachineApiUrl(parsed.ok), ...query].join("?");
  throw usageError("--join-url must be grpc://HOST:PORT or https://HOST:PORT");
}

async function readDistribution(options: CreateOptions): Promise<Distribution> {
  const { distribution, factory, installerImage, filePrefix, kubernetesRegistry } = options;
  if (distribution === undefined && (options.talos || options.kubernetes)) {
    throw usageError("--distribution must name the server's distribution: talos or alt");
  }
  const defaults = DISTRIBUTIONS[distribution ?? "talos"];
  const { parseInstallerTemplate } = await import("../../server/config/installer_template.ts");
  valid("--installer-image", installerImage ?? "", parseInstallerTemplate);
  return {
    ...defaults,
    factory: valid("--factory", factory ?? defaults.factory, parseWebUrl),
    installerImage: installerImage ?? defaults.installerImage,
    filePrefix: filePrefix ?? defaults.filePrefix,
    kubernetesRegistry: (kubernetesRegistry ?? defaults.kubernetesRegistry).replace(/\/+$/, ""),
  };
}

async function readDictionary(source: string | false | undefined) {
  if (source === false) return undefined;
  const { DICTIONARY_URL, downloadDictionary, isDictionary } = await import(
    "../../server/config/dictionary_file.ts"
  );
  if (source === undefined) {
    return await downloadDictionary(DICTIONARY_URL, AbortSignal.timeout(DICTIONARY_TIMEOUT_MS))
      .catch((cause) => {
        const message = "Cannot add the dictionary; pass --dictionary FILE or --no-dictionary";
        throw new CodedError("unavailable", message, { cause });
      });
  }
  const bytes = await Deno.readFile(source);
  if (isDictionary(bytes)) return bytes;
  throw usageError(`"${source}" is not the zstd dictionary for config patches`);
}

/** Refuses the options that describe installers, if the bundle would have none. */
function refuseInstallerOptions(options: CreateOptions): void {
  const { extensions, schematic, kernelArg, secureBoot, platform, systemImages } = options;
  const given = Object.entries({
    "--extensions": extensions,
    "--schematic": schematic,
    "--kernel-arg": kernelArg,
    "--secure-boot": secureBoot,
    "--platform": platform,
    "--system-images": systemImages,
  }).find(([, value]) => value !== undefined);
  if (given !== undefined) throw usageError(`${given[0]} needs --talos`);
}

async function readContent(options: CreateOptions) {
  const { parseImageList, RELEASE_NOTES } = await import(
    "../../server/services/bundles/system_images.ts"
  );
  const talos = itemsOf(options.talos).map(readRelease);
  const kubernetes = itemsOf(options.kubernetes).map((v) => valid("--kubernetes", v, parseVersion));
  const lists = (options.imagesFrom ?? []).map((path) => readText(path));
  const extraImages = parseImageList([...options.image ?? [], ...lists].join("\n"));
  if (talos.length + kubernetes.length + extraImages.length === 0) {
    throw usageError("the bundle would be empty: pass --talos, --kubernetes or --image");
  }
  if (talos.length === 0) refuseInstallerOptions(options);
  if (talos.length > 0 && options.distribution === "alt" && options.systemImages === undefined) {
    throw usageError(
      'ALT Orchestra needs --system-images: the output of its "talosctl image k8s-bundle"',
    );
  }
  if (talos.length > 1 && options.systemImages?.includes("{{.Version}}") === false) {
    throw usageError("--system-images must contain {{.Version}}, because each version has its own");
  }
  const names = (values: readonly string[] | undefined, fallback: string) =>
    itemsOf([(values ?? []).join().toLowerCase().replace(/^[\s,]*$/, fallback)]);
  return {
    talos,
    kubernetes,
    extraImages,
    systemImages: options.systemImages ?? RELEASE_NOTES,
    architectures: names(options.arch, "amd64").map((name) =>
      valid("--arch", name, parseOneOf(["amd64", "arm64"]))
    ),
    platforms: names(options.platform, "metal"),
    hasSecureBoot: options.secureBoot === true,
    joinUrl: readJoinUrl(options.joinUrl),
    kernelArgs: (options.kernelArg ?? []).flatMap((each) => each.split(/\s+/)).filter(Boolean),
    extensionSets: (options.extensions ?? []).map((set) => itemsOf([set])),
    schematics: (options.schematic ?? []).map((each) =>
      /^[0-9a-f]{64}$/.test(each) ? each : readText(each)
    ),
  };
}

export async function create(out: string, options: CreateOptions): Promise<void> {
  const { createBundle } = await import("../../server/services/bundles/create.ts");
  const cacheDirectory = options.cache ?? `${out}.partial`;
  const { description, digest, size } = await createBundle({
    ...await readContent(options),
    out,
    cacheDirectory,
    name: options.name ?? basename(out).replace(/\.tar$/i, ""),
    distribution: await readDistribution(options),
    mirrors: new Map((options.mirror ?? []).map(readMirror)),
    credentials: readDockerCredentials(),
    dictionary: await readDictionary(options.dictionary),
    clock: systemClock,
    signal: new AbortController().signal,
    report: (subject) => console.error(`downloading ${subject}`),
  });
  if (options.cache === undefined) await Deno.remove(cacheDirectory, { recursive: true });
  console.log(`Wrote ${out}: ${description.images.length} images, ${formatSize(size)}`);
  console.log(`SHA-256: ${digest.slice("sha256:".length)}`);
}
