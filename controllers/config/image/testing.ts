// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server with the built-in join CA, and a machine on GRUB, for tests. @module */

import { create } from "@bufbuild/protobuf";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { withJoinCa } from "../../../talos/config/join_ca.ts";
import { exampleCa } from "../../../talos/config/testing_site.ts";
import { inlineArgument } from "./join_ca_arguments.ts";
import type { RunningImage } from "./running_image.ts";

/** The server's join URL. */
export const JOIN_URL = "https://batuta.example:8090";
/** The kernel argument with that URL. */
export const JOIN_ARG = `siderolink.api=${JOIN_URL}?jointoken=secret`;
/** The join CA, in PEM. */
export const CA: string = await exampleCa();
/** The partial configuration with only the CA. */
export const CA_CONFIG: string = withJoinCa("", CA);
/** The kernel argument with that configuration. */
export const CA_ARG: string = inlineArgument(CA_CONFIG);

/** The server also serves a former URL, and one in plain text. */
export const API = create(SiderolinkAPIConfig.schema, {
  machineApiAdvertisedUrl: JOIN_URL,
  servedJoinUrls: ["https://old.example:8090", "grpc://batuta.example:8091"],
  joinCa: CA,
});

/** An installed Talos 1.11. */
export function grubImage(changes: Partial<RunningImage>): RunningImage {
  return {
    talos: "1.11.6",
    isInstalled: true,
    platform: "metal",
    arch: "amd64",
    schematic: "",
    text: "",
    factory: "",
    extensions: [],
    cmdline: [JOIN_ARG, CA_ARG],
    isSigned: false,
    bootsUki: false,
    ...changes,
  };
}
