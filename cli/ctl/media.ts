// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl media`: prints the download URL of boot media that joins this server. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import type { ImageOptions } from "../../resources/media/image_request.ts";
import type { ConnectOptions } from "./connect.ts";
import { readingCommand } from "./options.ts";
import type { OutputOptions } from "./output/formats.ts";

type MediaOptions = ConnectOptions & OutputOptions & ImageOptions & { readonly token?: string };

/** The command `media`. */
export function mediaCommand(): CommandUnknownOpts {
  return readingCommand(
    "media",
    "print the download URL of boot media for this server; keep it as secret as a join token",
  )
    .argument("<version>", "Talos version")
    .option(
      "--format <format>",
      "iso, pxe, or a disk image format such as raw.xz, qcow2 or ova",
      "iso",
    )
    .option("--platform <name>", "Talos platform, such as metal, nocloud, vmware or aws", "metal")
    .addOption(
      new Option("--arch <name>", "CPU architecture").choices(["amd64", "arm64"]).default("amd64"),
    )
    .addOption(
      new Option("--board <name>", 'single-board computer; see "batuta ctl get sbcconfigs"')
        .implies({ arch: "arm64", format: "raw.xz" }).conflicts(["platform", "secureBoot"]),
    )
    .option(
      "--token <name>",
      "join token to embed (default: the default token if it has a limit, else one for 30 days)",
    )
    .option("--extension <name...>", "system extensions to include, by full name")
    .option("--kernel-arg <argument...>", "extra kernel arguments")
    .option("--label <name=value...>", "labels for the machines that boot from this image")
    .option("--secure-boot", "build an image for Secure Boot")
    .option("--grpc-tunnel", "tunnel WireGuard over gRPC, for networks that block UDP")
    .action(runMedia);
}

async function runMedia(talosVersion: string, options: MediaOptions): Promise<void> {
  const { withState } = await import("./connect.ts");
  const { createClient } = await import("../../lib/rpc/client.ts");
  const { ManagementService } = await import("../../proto/gen/omni/management_pb.ts");
  const { resolveToken } = await import("./join_token/join_token.ts");
  const { chooseMediaToken } = await import("../../resources/link/media_token.ts");
  const { sh } = await import("../../lib/base/shell.ts");
  const { requestImage } = await import("../../resources/media/image_request.ts");
  const { findResource, lookupOf } = await import("../../lib/cosi/typed.ts");
  const { OfferedTalosVersion } = await import("../../resources/talos/talos_version.ts");
  const { print } = await import("./output/print.ts");
  await withState(options, async (state, channel) => {
    const management = createClient(ManagementService, channel);
    const chosen = options.token === undefined
      ? await chooseMediaToken(
        lookupOf(state),
        (spec) => management.createJoinToken(spec),
        Date.now(),
      )
      : undefined;
    const token = chosen?.id ?? (await resolveToken(state, options.token ?? "")).metadata.id;
    const url = await requestImage(management, talosVersion, token, options);
    if (chosen !== undefined && chosen.expiresMs < Infinity) {
      const day = new Date(chosen.expiresMs).toISOString().slice(0, 10);
      const renew = sh`batuta ctl jointoken renew ${chosen.name} --ttl 720h`;
      console.error(
        `batuta: machines can join from this image until ${day}; "${renew}" extends that`,
      );
    }
    const version = talosVersion.replace(/^v/, "");
    if (await findResource(state, OfferedTalosVersion, version) === undefined) {
      console.error(
        `batuta: warning: the server does not offer Talos ${version} to clusters; see "batuta ctl get talosversions"`,
      );
    }
    print(options.output, { url }, () => `${url}\n`);
  });
}
