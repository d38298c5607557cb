// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs Talos's configuration library as a helper process that tests can query. @module */

import { withSingleQuotes } from "../../talos/config/testing.ts";
import { askGoProgram, buildGoProgram, type GoBuild } from "../support/go_program.ts";

/** A request to the helper; see `main.go`. */
export interface Question {
  readonly config: string;
  /** A configuration that the patches are applied to instead of a generated one. */
  readonly base?: string;
  readonly bundleFile?: string;
  readonly clusterName?: string;
  readonly endpoint?: string;
  readonly kubernetesVersion?: string;
  readonly contract?: string;
  readonly machineType?: string;
  readonly options?: object;
  readonly patches?: readonly string[];
  /** Asks for a report on `base` with its patches: validation, redaction and difference. */
  readonly mode?: string;
  readonly strict?: boolean;
  /** Asks for the settings that Talos reads from `config`, by the names of their getters. */
  readonly effects?: boolean;
}

/** The helper's reply. Error fields are absent on success. */
export interface Answer {
  readonly generated?: string;
  readonly generateError?: string;
  readonly loadError?: string;
  readonly validationError?: string;
  readonly warnings?: readonly string[];
  readonly redacted?: string;
  readonly diff?: string;
  readonly effects?: Readonly<Record<string, string>>;
}

/** Builds the helper, or returns a short reason for the failure. */
export function buildMachinery(): Promise<GoBuild> {
  return buildGoProgram("machinery");
}

/** Sends all requests to one run of the helper. */
export async function askMachinery(
  program: string,
  questions: readonly Question[],
): Promise<Answer[]> {
  const answers = await askGoProgram<Answer>(program, questions);
  return answers.map((answer) => {
    const texts = (["generated", "redacted", "diff"] as const).flatMap((name) =>
      answer[name] === undefined ? [] : [[name, withSingleQuotes(answer[name])]]
    );
    return { ...answer, ...Object.fromEntries(texts) };
  });
}

/** A new bundle of secrets for a contract, in YAML. */
export async function makeTalosBundle(program: string, contract: string): Promise<string> {
  const [answer] = await askGoProgram<Answer>(program, [{ newBundle: contract }]);
  if (answer?.generated === undefined) throw new Error(answer?.generateError);
  return answer.generated;
}
