// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta config`: offline tools for Talos machine configurations.
 *
 * @module
 */

import { redactUrlPasswords } from "../../lib/base/redact.ts";
import { dirname, resolve } from "node:path";
import { Command, type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { collect, NONE } from "../repeated_option.ts";
import { bundleCommand, kubeconfigCommand, talosconfigCommand } from "./credentials.ts";
import {
  finish,
  type GenerateFlags,
  inFile,
  printFindings,
  toOperation,
  withoutErrorCauses,
  withPlainErrors,
} from "./input.ts";
import { readText } from "../input_file.ts";
import { writeOutput } from "../output_write.ts";
import { usageError } from "../usage.ts";

/** Builds the subcommand. The library is loaded when an operation runs. */
export function configCommand(): CommandUnknownOpts {
  const command = new Command("config")
    .description(
      "generate, patch, convert, validate and compare Talos machine configurations, without a server",
    );
  command.addCommand(bundleCommand());
  command.addCommand(generateCommand());
  command.addCommand(patchCommand());
  command.addCommand(convertCommand());
  command.addCommand(validateCommand());
  command.addCommand(redactCommand());
  command.addCommand(diffCommand());
  command.addCommand(profileCommand());
  command.addCommand(talosconfigCommand());
  command.addCommand(kubeconfigCommand());
  return command;
}

function operationCommand(name: string, description: string) {
  return new Command(name).description(description)
    .option(
      "--input <file>",
      "read all arguments from a JSON file; paths are relative to that file",
    )
    .hook("preAction", warnOfIgnored);
}

/** An input file replaces all arguments except `--output`. */
function warnOfIgnored(command: CommandUnknownOpts): void {
  if (command.getOptionValue("input") === undefined) return;
  const flags = command.options
    .filter((option) => command.getOptionValueSource(option.attributeName()) === "cli")
    .map(({ long }) => long).filter((flag) => flag !== "--input" && flag !== "--output");
  for (const word of [...command.args, ...flags]) {
    console.error(`batuta: ${word} is ignored with --input; set it in the input file`);
  }
}

/** Runs the operation of an input file; its `op` must be the subcommand. */
async function runInput(
  file: string,
  name: string,
  isJson = true,
): Promise<void> {
  const { parseOperation, runOperation } = await import("../../talos/config/operation.ts");
  const operation = parseOperation(readText(file));
  if (operation.op !== name) {
    throw usageError(`"${file}" describes the operation "${operation.op}", not "${name}"`);
  }
  const folder = dirname(resolve(file));
  const { stdout, error } = await withoutErrorCauses(() =>
    runOperation(operation, (path) => readText(resolve(folder, path)))
  );
  if (isJson) writeOutput(stdout);
  finish(error);
}

function generateCommand(): CommandUnknownOpts {
  return operationCommand("generate", "generate the configuration of a machine")
    .option("--bundle <file>", "secrets bundle, as YAML or JSON")
    .option("--cluster-name <name>", "name of the cluster")
    .option("--endpoint <url>", "URL of the Kubernetes API")
    .option("--kubernetes-version <version>", "initial Kubernetes version of the cluster")
    .option("--contract <version>", "Talos version that the cluster was created with")
    .option("--machine-type <type>", "controlplane or worker")
    .option("--install-disk <path>", "disk to install to")
    .option("--install-image <image>", "Talos installer image")
    .option(
      "--san <name>",
      "extra subject alternative name for the API certificates; repeatable",
      collect,
      NONE,
    )
    .option("--allow-scheduling", "allow workloads on control planes")
    .option("--dns-domain <domain>", "DNS domain of the cluster")
    .option("--kube-prism-port <port>", "KubePrism port; 0 disables KubePrism")
    .option("--sysctl <name=value>", "kernel parameter; repeatable", collect, NONE)
    .option(
      "--skip-install-document",
      "omit the UnattendedInstallConfig document from the generated Talos machine configuration",
    )
    .option(
      "--options <json>",
      "more options for generating the machine configuration, as a JSON object with the same keys as in an --input file",
    )
    .option("--patch <file>", "apply a patch; repeatable", collect, NONE)
    .action(withPlainErrors(async (flags: GenerateFlags) => {
      if (flags.input !== undefined) return await runInput(flags.input, "generate");
      const { runOperation } = await import("../../talos/config/operation.ts");
      const { stdout } = await runOperation(toOperation("generate", flags), readText);
      const { parsePatchFile, patchConfig } = await import(
        "../../talos/config/patch/patch.ts"
      );
      const patches = (flags.patch ?? []).map((file) => {
        const text = readText(file);
        return inFile(file, () => parsePatchFile(text));
      });
      writeOutput(patchConfig(stdout, patches));
    }));
}

interface FileFlags {
  readonly input?: string;
  readonly patch?: readonly string[];
  readonly redact?: boolean;
}

interface PatchFlags extends FileFlags {
  readonly check?: boolean;
  readonly clean?: boolean;
}

function patchCommand(): CommandUnknownOpts {
  return operationCommand("patch", "apply patches to a configuration")
    .argument("[file]", 'machine configuration file, or "-" for standard input')
    .option("--patch <file>", "patch file; repeatable, applied in order", collect, NONE)
    .option(
      "--check",
      "refuse patches that set machine configuration fields which the Batuta server manages",
    )
    .option(
      "--clean",
      "print the patches without the machine configuration fields that the Batuta server manages",
    )
    .action(
      withPlainErrors(async (file: string | undefined, flags: PatchFlags) => {
        if (flags.input !== undefined) return await runInput(flags.input, "patch");
        const files = flags.patch ?? [];
        const patches = files.map((path) => readText(path));
        const { checkUserPatch, sanitizeUserPatch } = await import(
          "../../talos/config/patch/forbidden.ts"
        );
        if (flags.clean === true) {
          const cleaned = patches.map((text, i) => inFile(files[i], () => sanitizeUserPatch(text)))
            .filter((text) => text !== "");
          return writeOutput(cleaned.join("---\n"));
        }
        const base = readText(needFile(file));
        if (flags.check === true) {
          patches.forEach((text, i) => inFile(files[i], () => checkUserPatch(text)));
        }
        const { parsePatchFile, patchConfig } = await import(
          "../../talos/config/patch/patch.ts"
        );
        const parsed = patches.map((text, i) => inFile(files[i], () => parsePatchFile(text)));
        writeOutput(patchConfig(base, parsed, { refusesUnknownFields: true }));
      }),
    );
}

function convertCommand(): CommandUnknownOpts {
  return new Command("convert")
    .description(
      "print a configuration with the documents of a newer Talos, and name the settings that stay",
    )
    .argument("<file>", 'machine configuration file, or "-" for standard input')
    .option(
      "--talos-version <version>",
      "Talos version to convert for (default: 1.14, or 1.15 if the file or its installer is for 1.15)",
    )
    .action(withPlainErrors(async (file: string, flags: { readonly talosVersion?: string }) => {
      const { migrateConfig } = await import("../../talos/config/convert/migration.ts");
      const text = readText(file);
      const { config, kept, notice } = inFile(file, () => migrateConfig(text, flags.talosVersion));
      if (notice !== undefined) console.error(`${file}: ${notice}`);
      for (const { field, reason } of kept) console.error(`${file}: kept ${field}: ${reason}`);
      writeOutput(config);
    }));
}

interface ValidateFlags {
  readonly input?: string;
  readonly mode: "metal" | "cloud" | "container";
  readonly talosVersion?: string;
  readonly strict?: boolean;
  readonly output: "text" | "json";
}

function validateCommand(): CommandUnknownOpts {
  return operationCommand("validate", "check a machine configuration with the rules of Talos")
    .argument("[file]", 'machine configuration file, or "-" for standard input')
    .addOption(
      new Option("--mode <mode>", "Talos runtime mode to validate for").choices(
        ["metal", "cloud", "container"] as const,
      ).default("metal" as const),
    )
    .option("--talos-version <version>", "Talos version to validate for")
    .option("--strict", "treat warnings as errors")
    .addOption(
      new Option("-o, --output <format>", "output format").choices(["text", "json"] as const)
        .default("text" as const),
    )
    .action(withPlainErrors(async (file: string | undefined, flags: ValidateFlags) => {
      const isJson = flags.output === "json";
      if (flags.input !== undefined) return await runInput(flags.input, "validate", isJson);
      const text = readText(needFile(file));
      const { validateConfig } = await import("../../talos/config/validate/validate.ts");
      const findings = validateConfig(text, {
        mode: flags.mode,
        strict: flags.strict === true,
        ...(flags.talosVersion === undefined ? {} : { talosVersion: flags.talosVersion }),
      });
      if (isJson) writeOutput(JSON.stringify(findings, null, 2) + "\n");
      else printFindings(needFile(file), findings);
      if (findings.some(({ severity }) => severity === "error")) Deno.exitCode = 1;
    }));
}

function redactCommand(): CommandUnknownOpts {
  return operationCommand("redact", "print a configuration with its secrets redacted")
    .argument("[file]", 'machine configuration file, or "-" for standard input')
    .action(withPlainErrors(async (file: string | undefined, flags: FileFlags) => {
      if (flags.input !== undefined) return await runInput(flags.input, "redact");
      const { redactConfig } = await import("../../talos/config/redact.ts");
      writeOutput(redactUrlPasswords(redactConfig(readText(needFile(file)))));
    }));
}

function diffCommand(): CommandUnknownOpts {
  return operationCommand("diff", "compare two configurations")
    .argument("[before]", "the first configuration")
    .argument("[after]", "the second configuration")
    .option("--redact", "redact secrets in both files before comparing")
    .action(
      withPlainErrors(
        async (before: string | undefined, after: string | undefined, flags: FileFlags) => {
          if (flags.input !== undefined) return await runInput(flags.input, "diff");
          const { diffWithHeader } = await import("../../talos/config/diff.ts");
          const { redactConfig } = await import("../../talos/config/redact.ts");
          const show = (file: string | undefined) => {
            const text = readText(needFile(file));
            return flags.redact === true ? redactUrlPasswords(redactConfig(text)) : text;
          };
          writeOutput(diffWithHeader(show(before), show(after)));
        },
      ),
    );
}

function profileCommand(): CommandUnknownOpts {
  return operationCommand(
    "profile",
    "show the key types, subjects, usages and validity of credentials, without secrets",
  )
    .argument("[file]", "secrets bundle or talosconfig file, in YAML")
    .addOption(
      new Option("-o, --output <format>", "output format").choices(["json"] as const)
        .default("json" as const),
    )
    .action(withPlainErrors(async (file: string | undefined, flags: FileFlags) => {
      if (flags.input !== undefined) return await runInput(flags.input, "profile");
      const path = needFile(file);
      const { runOperation } = await import("../../talos/config/operation.ts");
      // Read once: standard input is empty the second time.
      const text = readText(path);
      const isTalosconfig = /^contexts:/m.test(text);
      const { stdout } = await runOperation(
        { op: "profile", ...(isTalosconfig ? { talosconfigFile: path } : { bundleFile: path }) },
        () => text,
      );
      writeOutput(stdout);
    }));
}

function needFile(file: string | undefined): string {
  if (file === undefined) throw usageError("a file argument or --input is required");
  return file;
}
