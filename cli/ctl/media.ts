// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl media`: the address of an image whose machines join this server. @module */

import { Command, Option } from "commander";
import { createClient } from "../../rpc/client.ts";
import { type ConnectOptions, withConnection, withState } from "./connect.ts";

interface MediaOptions extends ConnectOptions {
  readonly format: string;
  readonly platform: string;
  readonly arch: string;
  readonly board?: string;
  readonly token?: string;
  readonly extension?: string[];
  readonly kernelArg?: string[];
  readonly label?: string[];
  readonly secureBoot?: boolean;
  readonly grpcTunnel?: boolean;
}

/** The key of META that holds the labels of an image. */
const META_LABELS = 12;

/** The command. */
export function mediaCommand(): Command {
  return withConnection(new Command("media"))
    .description("print the URL of an image whose machines join; it is as secret as its join token")
    .argument("<version>", "version of Talos")
    .option("--format <format>", "iso, pxe, or that of a disk: raw.xz, qcow2, ova, …", "iso")
    .option("--platform <name>", "metal, nocloud, vmware, aws, …", "metal")
    .addOption(
      new Option("--arch <name>", "processor").choices(["amd64", "arm64"]).default("amd64"),
    )
    .addOption(
      new Option("--board <name>", 'single-board computer, of "ctl list sbcconfigs"')
        .implies({ arch: "arm64", format: "raw.xz" }).conflicts(["platform", "secureBoot"]),
    )
    .option("--token <name>", "join token; the default one without")
    .option("--extension <name...>", "system extensions by their full names")
    .option("--kernel-arg <argument...>", "further kernel arguments")
    .option("--label <name=value...>", "labels that its machines get")
    .option("--secure-boot", "an image for Secure Boot")
    .option("--grpc-tunnel", "for machines whose UDP does not reach the server")
    .action(runMedia);
}

async function runMedia(talosVersion: string, options: MediaOptions): Promise<void> {
  const {
    ManagementService,
    BootAssetURLRequest_BootAssetKind: Kind,
    CreateSchematicRequest_SiderolinkGRPCTunnelMode: Tunnel,
  } = await import("../../proto/gen/omni/management_pb.ts");
  const { resolveToken } = await import("./join_token_run.ts");
  const items = (lists: string[] = []) =>
    lists.flatMap((list) => list.split(",")).map((item) => item.trim()).filter(Boolean);
  const labels = items(options.label).map((label) => label.split("=")).map((
    [name, ...value],
  ) => [name, value.join("=")]);
  const format = options.format.toLowerCase();
  await withState(options, async (state, channel) => {
    const client = createClient(ManagementService, channel);
    const { schematicId } = await client.createSchematic({
      talosVersion,
      mediaId: options.board ?? "",
      joinToken: options.token === undefined
        ? ""
        : (await resolveToken(state, options.token)).metadata.id,
      extensions: items(options.extension),
      extraKernelArgs: options.kernelArg ?? [],
      metaValues: labels.length === 0
        ? {}
        : { [META_LABELS]: JSON.stringify({ machineLabels: Object.fromEntries(labels) }) },
      siderolinkGrpcTunnelMode: options.grpcTunnel ? Tunnel.ENABLED : Tunnel.AUTO,
    });
    const { url } = await client.getBootAssetURL({
      talosVersion,
      schematicId,
      format,
      bootAssetKind: format === "iso" ? Kind.ISO : format === "pxe" ? Kind.PXE : Kind.DISK,
      platform: options.platform,
      architecture: options.arch,
      secureBoot: options.secureBoot === true,
    });
    console.log(url);
  });
}
