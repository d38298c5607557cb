// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The management API methods for boot media: create a schematic that joins machines to this server,
 * and build image URLs.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { bootFileName } from "../../../lib/lang/distribution.ts";
import { compareVersions, parseVersion } from "../../../lib/lang/version.ts";
import { writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import {
  type BootAssetURLRequest,
  BootAssetURLRequest_BootAssetKind as AssetKind,
  type CreateSchematicRequest,
  CreateSchematicRequest_SiderolinkGRPCTunnelMode as TunnelMode,
  SchematicBootloader,
} from "../../../proto/gen/omni/management_pb.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { InstallationMedia, Quirks, SBCConfig } from "../../../resources/media/media.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ManagementHandlers } from "../../api/management.ts";
import type { FactoryLists, ImageFactory } from "../../api/schematics.ts";
import type { Config } from "../../config/parse_config.ts";
import { joinConfigOf } from "./join_tokens.ts";
import {
  customizationWithSite,
  joinCaOf,
  publicSite,
  talosMinorOf,
} from "../../seed/site_media.ts";
import { FIRST_TRUSTED_ROOTS, TOO_OLD_FOR_CA } from "../../../talos/config/join_ca.ts";

export interface MediaOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly factory: Pick<ImageFactory, "upload"> & Partial<Pick<FactoryLists, "versions">>;
  readonly config: Pick<Config, "factoryUrls" | "images">;
  readonly clock: Clock;
}

/** The image factory's names of the bootloaders. */
const BOOTLOADERS: Readonly<Record<SchematicBootloader, string>> = {
  [SchematicBootloader.BOOT_AUTO]: "",
  [SchematicBootloader.BOOT_DUAL]: "dual-boot",
  [SchematicBootloader.BOOT_SD]: "sd-boot",
  [SchematicBootloader.BOOT_GRUB]: "grub",
};

/** Keys of META for network, download code, labels, users and UUID; Talos and the server own the rest. */
const META_KEYS = { first: 10, last: 15 } as const;

/** Creates the handlers. */
export function mediaHandlers(options: MediaOptions): ManagementHandlers {
  const { state, authorizer, factory, config: { factoryUrls: urls }, clock } = options;
  const getUrl: ManagementHandlers["getBootAssetURL"] = async (request, call) => {
    const asset = assetOf(request, options);
    await checkVersionExists(request.talosVersion.replace(/^v/, ""), options, call.signal);
    return asset;
  };
  return {
    createSchematic: async (request, call) => {
      const useGrpcTunnel = request.siderolinkGrpcTunnelMode === TunnelMode.ENABLED;
      const { kernelArgs, token } = joinConfigOf(
        state,
        { ...request, useGrpcTunnel },
        clock.nowMs(),
      );
      const schematicYml = schematicOf(request, kernelArgs, options);
      const schematicId = await factory.upload(new TextEncoder().encode(schematicYml), call.signal);
      // The schematic ID is not logged, because anyone who knows it can get the join token from the
      // factory.
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "management_access",
        resourceType: JoinToken.type,
        resourceId: token,
        details: { management_access: { full_method_name: call.path } },
      });
      const file = peekResource(state, InstallationMedia, request.mediaId)?.spec.srcFilePrefix;
      const pxeUrl = file && request.talosVersion
        ? `${urls.pxe}/pxe/${schematicId}/${tagOf(request.talosVersion)}/${file}`
        : "";
      return { schematicId, schematicYml, pxeUrl, grpcTunnelEnabled: useGrpcTunnel };
    },
    getBootAssetURL: getUrl,
    getInstallationMediaURL: getUrl,
  };
}

/** A version that the server does not offer may still boot, so only the factory can rule it out. */
async function checkVersionExists(
  version: string,
  { state, factory }: MediaOptions,
  signal: AbortSignal,
): Promise<void> {
  if (peekResource(state, Quirks, version) !== undefined) return;
  // The client may reach a factory that the server cannot.
  const known = await factory.versions?.(signal).catch((): string[] => []) ?? [];
  if (known.length === 0 || known.includes(version)) return;
  const newest = known.toSorted((a, b) => compareVersions(b, a));
  refuseAll("build the image URL", [
    `the image factory has no Talos ${version}; it has ${listedNames(newest, 10)}`,
  ]);
}

function tagOf(version: string): string {
  return version.replace(/^v?/, "v");
}

function must(field: string, rule: string, value: unknown): string {
  return `${field} must be ${rule}: got ${JSON.stringify(value)}`;
}

function refuseAll(doing: string, problems: readonly (string | false)[]): void {
  const found = problems.filter(Boolean);
  if (found.length > 0) {
    throw new CodedError("invalidArgument", `Cannot ${doing}: ${found.join("; ")}`);
  }
}

/** Equivalent requests produce identical text, so that the factory builds the image once. */
function schematicOf(
  request: CreateSchematicRequest,
  joinArgs: readonly string[],
  { state, config: { factoryUrls: urls } }: MediaOptions,
): string {
  const { talosVersion, embeddedMachineConfig, imageFactoryUrl } = request;
  const tidy = (items: readonly string[]) => items.map((item) => item.trim()).filter(Boolean);
  const args = tidy(request.extraKernelArgs);
  const extensions = [...new Set(tidy(request.extensions))].sort();
  const meta = Object.entries(request.metaValues).map(([key, value]) => ({
    key: Number(key),
    value,
  }));
  const named = new Set(args.flatMap((arg) => arg.split(/\s+/)).map((arg) => arg.split("=")[0]));
  const quirks = peekResource(state, Quirks, talosVersion.replace(/^v/, ""))?.spec;
  const overlay = overlayOf(request, state);
  const [ca, minor] = [joinCaOf(state), talosMinorOf(state, talosVersion)];
  refuseAll("create the schematic", [
    ca !== "" && minor >= 0 && minor < FIRST_TRUSTED_ROOTS && TOO_OLD_FOR_CA,
    typeof overlay === "string" && overlay,
    talosVersion !== "" && !parseVersion(talosVersion) &&
    must("talos_version", "a version", talosVersion),
    ...joinArgs.map((arg) => arg.split("=")[0]).filter((name) => named.has(name))
      .map((name) => `kernel argument ${name} is set by the server: remove it`),
    ...meta.filter(({ key }) => key < META_KEYS.first || key > META_KEYS.last)
      .map(({ key }) => must("a key of META", `from ${META_KEYS.first} to ${META_KEYS.last}`, key)),
    !(request.bootloader in BOOTLOADERS) &&
    must("bootloader", "a known bootloader", request.bootloader),
    embeddedMachineConfig !== "" && quirks?.supportsEmbeddedConfig === false &&
    "an embedded configuration needs Talos 1.12",
    !["", urls.base].includes(imageFactoryUrl.replace(/\/+$/, "")) &&
    `image_factory_url must be the server's own, ${urls.base}, or empty`,
  ]);
  const bootloader = BOOTLOADERS[request.bootloader];
  return writeYaml({
    ...(overlay && { overlay }),
    customization: {
      ...customizationWithSite(
        { args: [...joinArgs, ...args], embedded: embeddedMachineConfig, ca },
        publicSite(state),
        minor,
      ),
      ...(meta.length > 0 && { meta }),
      ...(extensions.length > 0 && { systemExtensions: { officialExtensions: extensions } }),
      ...(bootloader && { bootloader }),
    },
  } as YamlValue);
}

/** Returns the board's overlay, `undefined` if there is none, or an error message. */
function overlayOf(
  { overlay, mediaId }: CreateSchematicRequest,
  state: StateCore,
): object | string | undefined {
  const medium = peekResource(state, InstallationMedia, mediaId);
  if (mediaId !== "" && medium === undefined) {
    return must("media_id", "one of InstallationMedias", mediaId);
  }
  if (overlay === undefined) {
    const board = peekResource(state, SBCConfig, medium?.spec.overlay ?? "")?.spec;
    return board && { image: board.overlayImage, name: board.overlayName };
  }
  const { image, name } = overlay;
  if (image === "" || name === "") return "overlay must have an image and a name";
  if (overlay.options.trim() === "") return { image, name };
  try {
    const options = parseSimpleYaml(overlay.options);
    return typeof options === "object" && !Array.isArray(options)
      ? { image, name, options }
      : "overlay.options must be a mapping";
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return `overlay.options: ${formatError(error)}`;
  }
}

function assetOf(request: BootAssetURLRequest, { config }: MediaOptions) {
  const { factoryUrls: urls, images: { filePrefix } } = config;
  const { talosVersion, schematicId, bootAssetKind: kind, platform, architecture, format } =
    request;
  if (talosVersion === "") {
    // On this error code, clients build the URL themselves with their built-in Talos version.
    throw new CodedError(
      "unimplemented",
      "Cannot choose a version of Talos: name one in talos_version of the boot media request",
    );
  }
  const ends: Partial<Record<AssetKind, string>> = {
    [AssetKind.PXE]: "",
    [AssetKind.ISO]: ".iso",
    [AssetKind.DISK]: `.${format}`,
  };
  const parts = {
    schematic_id: schematicId,
    platform,
    architecture,
    ...(kind === AssetKind.DISK && { format }),
  };
  refuseAll("build the image URL", [
    ends[kind] === undefined && must("boot_asset_kind", "PXE, ISO or DISK", kind),
    !parseVersion(talosVersion) && must("talos_version", "a version", talosVersion),
    ...Object.entries(parts).filter(([, text]) => !/^\w[\w.-]{0,127}$/.test(text))
      .map(([field, text]) => must(field, 'a word of letters, digits, ".", "-" and "_"', text)),
  ]);
  const path = [
    ...(kind === AssetKind.PXE ? [urls.pxe, "pxe"] : [urls.base, "image"]),
    schematicId,
    tagOf(talosVersion),
    `${platform}-${architecture}${request.secureBoot ? "-secureboot" : ""}${ends[kind]}`,
  ];
  const prefix = kind === AssetKind.PXE ? "" : filePrefix;
  const url = path.with(-1, bootFileName(prefix, talosVersion, path.at(-1) ?? "")).join("/");
  // Must equal the key that clients compute; otherwise providers would download all images again.
  const storageKey = createHash("sha256").update(path.join("\0")).digest("hex");
  return { url, storageKey, imageFactoryHost: new URL(url).host };
}
