// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The form that requests boot media from the image factory. Machines booted from the image join
 * this server.
 *
 * @module
 */

import { useState } from "react";
import { compareVersions } from "../../../lib/lang/version.ts";
import {
  PlatformConfigSpec_Arch as Arch,
  PlatformConfigSpec_BootMethod as Boot,
} from "../../../proto/gen/omni/specs_pb.ts";
import {
  CloudPlatformConfig,
  MetalPlatformConfig,
  SBCConfig,
  TalosExtensions,
} from "../../../resources/media/media.ts";
import type { ImageOptions } from "../../../resources/media/image_request.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { both, mapRemote, type Remote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Checkbox, Form, Select, TextField } from "../../core/parts/form.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Text } from "../../core/parts/text.tsx";
import { parseLabels } from "../../core/operations/write_plans.ts";
import { compareNames } from "../../core/text/order.ts";
import { ctl } from "../../core/text/safe.ts";
import { formatList } from "../../core/text/format.ts";
import { ImageLink } from "./image_link.tsx";
import { useJoinChoice } from "./join_text.tsx";
import type { TokenStatus } from "./token_plans.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { isUnknownTalos } from "../../../resources/talos/minors.ts";

/** A platform or a single-board computer, with its supported image formats and architectures. */
interface Target {
  readonly value: string;
  readonly label: string;
  readonly minVersion: string;
  readonly formats: readonly string[];
  readonly arches: readonly string[];
  readonly isBoard?: true;
  readonly hasSecureBoot?: boolean;
}

function useTargets(): Remote<Target[]> {
  const all = both(
    both(useResources(MetalPlatformConfig), useResources(CloudPlatformConfig)),
    useResources(SBCConfig),
  );
  return mapRemote(all, ([platforms, boards]) => [
    ...platforms.flat().map(({ metadata: { id }, spec }) => ({
      value: id,
      label: id === "metal" ? "Bare metal or any VM" : spec.label,
      minVersion: spec.minVersion,
      formats:
        ([[Boot.ISO, "iso"], [Boot.DISK_IMAGE, spec.diskImageSuffix], [Boot.PXE, "pxe"]] as const)
          .filter(([way]) => spec.bootMethods.includes(way)).map(([, format]) => format),
      arches: spec.architectures.map((arch) => Arch[arch].toLowerCase()),
      hasSecureBoot: spec.secureBootSupported,
    })),
    ...boards.map(({ metadata: { id }, spec: { label, minVersion } }): Target => ({
      value: id,
      label: `Board: ${label}`,
      minVersion,
      formats: ["raw.xz"],
      arches: ["arm64"],
      isBoard: true,
    })),
  ]);
}

/** A selection stored in the URL. Falls back to the first option if the URL has no valid value. */
function useChoice(name: string, options: readonly string[]) {
  const [wanted, onChange] = useParam(name);
  return { value: options.includes(wanted) ? wanted : options[0] ?? "", onChange, options };
}

function mediaCommand(version: string, image: ImageOptions, fingerprint: string): string {
  const each = (flag: string, values: readonly string[] = []) =>
    values.map((value) => `${flag}=${value}`);
  return ctl(
    "media",
    version,
    ...image.board ? ["--board", image.board] : [
      "--platform",
      image.platform,
      "--arch",
      image.arch,
      "--format",
      image.format,
      ...image.secureBoot ? ["--secure-boot"] : [],
    ],
    ...fingerprint === "" ? [] : ["--token", fingerprint],
    ...image.grpcTunnel ? ["--grpc-tunnel"] : [],
    ...each("--extension", image.extension),
    ...each("--kernel-arg", image.kernelArg),
    ...each("--label", image.label),
  );
}

/** Converts labels to `--label` values. Commas are rejected because the flag splits on them. */
function readLabels(text: string): { label: string[]; error: string | false } {
  const read = parseLabels(text);
  if (typeof read === "string") return { label: [], error: read };
  const label = Object.entries(read).map((pair) => pair.join("="));
  return {
    label,
    error: label.join("").includes(",") && "An image label cannot contain a comma",
  };
}

/** Renders the form. `isBrief` leaves out the options that a first machine rarely needs. */
export function BootMedia(
  { tokens, isBrief = false }: { tokens: readonly TokenStatus[]; isBrief?: boolean },
) {
  const [requested, request] = useState("");
  const { fields, joinToken, fingerprint, grpcTunnel } = useJoinChoice(
    tokens,
    "Automatic, with a limit",
  );
  const offered = both(useResources(OfferedTalosVersion), useTargets());
  const [versions = [], all = []] = offered.value ?? [];
  const version = useChoice(
    "talos",
    // The first one is the default, so untested versions come last.
    versions.toSorted((a, b) =>
      Number(isUnknownTalos(talosOf(a))) - Number(isUnknownTalos(talosOf(b))) ||
      compareVersions(b.metadata.id, a.metadata.id)
    ).map(({ metadata }) => metadata.id),
  );
  const targets = all.filter(({ minVersion }) => compareNames(minVersion, version.value) <= 0);
  const platform = useChoice("platform", targets.map(({ value }) => value));
  const target = targets.find(({ value }) => value === platform.value);
  const [format, arch] = [
    useChoice("format", target?.formats ?? []),
    useChoice("arch", target?.arches ?? []),
  ];
  const [labels, setLabels] = useState("");
  const [args, setArgs] = useState("");
  const [extension, setExtensions] = useState<string[]>([]);
  const [secureBoot, setSecureBoot] = useState(false);
  const [isOpen, setOpen] = useState(false);
  const { label, error } = readLabels(labels);
  const image: ImageOptions = {
    ...target?.isBoard
      ? { board: platform.value, platform: "metal" }
      : { platform: platform.value },
    format: format.value,
    arch: arch.value,
    grpcTunnel,
    extension,
    secureBoot: secureBoot && target?.hasSecureBoot === true,
    label,
    kernelArg: args.split(/\s+/).filter(Boolean),
  };
  const command = mediaCommand(version.value, image, fingerprint);
  if (offered.status === "ready" && versions.length === 0) return <NoVersions />;
  return (
    <Load of={offered} what="the image options">
      {() => (
        <>
          <Form
            needs="Operator"
            submit="Get image"
            kind={requested === command ? "quiet" : "primary"}
            disabled={error}
            onSubmit={() => request(command)}
          >
            <div className="fields">
              <Select label="Talos" {...version} />
              <Select label="Platform" {...platform} options={targets} />
              <Select label="Format" {...format} />
              <Select label="Architecture" {...arch} />
              {!isBrief && (
                <>
                  {fields}
                  <TextField
                    label="Machine labels"
                    placeholder="site=berlin, rack=4"
                    value={labels}
                    onChange={setLabels}
                    error={error}
                  />
                  <TextField
                    label="Extra kernel arguments"
                    placeholder="console=ttyS0"
                    value={args}
                    onChange={setArgs}
                  />
                </>
              )}
            </div>
            {!isBrief && target?.hasSecureBoot && (
              <Checkbox label="Secure Boot" value={secureBoot} onChange={setSecureBoot} />
            )}
            {!isBrief && (
              <details onToggle={(event) => setOpen(event.currentTarget.open)}>
                <summary>
                  System extensions{extension.length > 0 && (
                    <Text value={`: ${formatList(extension)}`} />
                  )}
                </summary>
                {isOpen && (
                  <Extensions version={version.value} chosen={extension} onChange={setExtensions} />
                )}
              </details>
            )}
            <small className="muted">
              The join token is sent to the image factory. Keep the image and its URL as secret as
              the token.
            </small>
          </Form>
          {requested === command && (
            <ImageLink version={version.value} {...{ image, joinToken, command }} />
          )}
        </>
      )}
    </Load>
  );
}

function NoVersions() {
  return (
    <Notice tone="changing" title="This server offers no Talos version">
      List a version under <code>talosVersions</code>{" "}
      in the server's configuration, and restart the server.{" "}
      <HelpLink to="reference/configuration">Configuration reference</HelpLink>
    </Notice>
  );
}

/** Rendered only when expanded, because the server fetches the list from the image factory. */
export function Extensions(
  { version, chosen, onChange }: {
    version: string;
    chosen: readonly string[];
    onChange(names: string[]): void;
  },
) {
  const names = useCall(
    async (api) =>
      (await api.find(TalosExtensions, version))?.spec.items.map(({ name }) => name) ?? [],
    [version],
  );
  return (
    <Load of={names} what="the list of extensions">
      {(all) => (
        <div className="fields">
          {[...new Set([...all, ...chosen])].map((name) => (
            <Checkbox
              key={name}
              label={name.replace(/^siderolabs\//, "")}
              value={chosen.includes(name)}
              onChange={(isOn) =>
                onChange(isOn ? [...chosen, name] : chosen.filter((other) => other !== name))}
            />
          ))}
        </div>
      )}
    </Load>
  );
}
