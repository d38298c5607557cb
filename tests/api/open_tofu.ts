// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs OpenTofu with a local executable of Omni's provider. @module */

import type { DefaultSite } from "./default_site.ts";

/** A working directory of OpenTofu. */
export interface Tofu {
  tofu(line: string): Promise<string>;
  /** Applies a configuration, and fails if a second plan has changes. */
  apply(configuration: string): Promise<void>;
  /** The arguments with which a machine joins, and gets the label `rack`. */
  readonly kernelArgs: string;
}

function providerOf(rack: string): string {
  return `terraform {
  required_providers {
    omni = { source = "siderolabs/omni" }
  }
}
provider "omni" {}

resource "omni_join_token" "rack" { name = "${rack}" }
data "omni_machine_join_config" "rack" {
  token_id       = omni_join_token.rack.id
  machine_labels = { rack = "${rack}" }
}
output "kernel_args" {
  value     = data.omni_machine_join_config.rack.kernel_args_cmdline
  sensitive = true
}
`;
}

/** Sets up a working directory, and creates a join token for the machines of `rack`. */
export async function openTofu(site: DefaultSite, provider: string, rack: string): Promise<Tofu> {
  const { home, run } = await site.openWorkstation((home) => ({
    TF_CLI_CONFIG_FILE: `${home}/tofurc`,
    TF_CLI_ARGS: "-no-color",
  }));
  const tofu = (line: string) => run(`tofu ${line}`);
  await Deno.symlink(provider, `${home}/terraform-provider-omni`);
  // Without the method "direct", OpenTofu contacts no registry.
  await Deno.writeTextFile(
    `${home}/tofurc`,
    `provider_installation {\n  dev_overrides {\n    "siderolabs/omni" = "${home}"\n  }\n}\n`,
  );
  await Deno.writeTextFile(`${home}/provider.tf`, providerOf(rack));
  await tofu("apply -auto-approve");
  return {
    tofu,
    async apply(configuration) {
      await Deno.writeTextFile(`${home}/main.tf`, configuration);
      await tofu("apply -auto-approve");
      await tofu("plan -detailed-exitcode");
    },
    kernelArgs: await tofu("output -raw kernel_args"),
  };
}
