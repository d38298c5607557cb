// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the options of `batuta bundle create`. @module */

import { Command, Option } from "@commander-js/extra-typings";
import { DISTRIBUTION_IDS } from "../../lib/lang/distribution.ts";
import { collect } from "../repeated_option.ts";

export function createCommand() {
  return new Command("create")
    .description("download the images and boot files of chosen versions into one file")
    .argument("<file>", "the bundle to write")
    .addOption(
      new Option("--distribution <name>", "the server's distribution").choices(DISTRIBUTION_IDS),
    )
    .option(
      "--talos <versions>",
      "versions of Talos or ALT Orchestra; write VERSION=TALOS for an unknown ALT release",
      collect,
    )
    .option("--kubernetes <versions>", "versions of Kubernetes", collect)
    .option("--join-url <url>", "the server's machineApiAdvertisedUrl, without a join token")
    .option("--arch <names>", "amd64, arm64 or both (default: amd64)", collect)
    .option("--platform <names>", "platforms of the installers (default: metal)", collect)
    .option("--secure-boot", "add the installers for Secure Boot")
    .option(
      "--extensions <names>",
      "add an installer with these system extensions; repeat for each combination",
      collect,
    )
    .option("--kernel-arg <argument>", "extra kernel argument of the installers", collect)
    .option(
      "--schematic <file-or-id>",
      "add an installer with this schematic; the first one is the base of --extensions",
      collect,
    )
    .option("--image <references>", "additional container images", collect)
    .option("--images-from <file>", "file with additional images, one per line", collect)
    .option(
      "--system-images <file-or-url>",
      'output of "talosctl image k8s-bundle" for {{.Version}} (default: the Talos release notes)',
    )
    .option("--factory <url>", "the server's imageFactory.baseUrl, if it sets one")
    .option(
      "--installer-image <template>",
      "the server's imageFactory.installerImage, if it sets one",
    )
    .option("--file-prefix <text>", "the server's imageFactory.filePrefix, if it sets one")
    .option("--kubernetes-registry <path>", "the server's kubernetesRegistry, if it sets one")
    .option("--mirror <host=url>", "download from this URL instead; * is every registry", collect)
    .option("--dictionary <file>", "use this copy of the zstd dictionary for config patches")
    .option("--no-dictionary", "leave out the zstd dictionary for config patches")
    .option("--name <name>", "name of the bundle (default: the name of the file)")
    .option("--cache <directory>", "keep the downloads here for later bundles");
}

/** The options of `batuta bundle create`. */
export type CreateOptions = ReturnType<ReturnType<typeof createCommand>["opts"]>;
