// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates data, such as provider data, against a JSON Schema. External references are not
 * resolved.
 *
 * @module
 */

import { runInNewContext } from "node:vm";
import { Ajv, type AnySchema, type ErrorObject } from "ajv";
import { Ajv2019 } from "ajv/dist/2019.js";
import { Ajv2020 } from "ajv/dist/2020.js";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { parseSimpleYaml } from "../../talos/config/yaml_read.ts";

/** One validation error. The paths are JSON pointers. */
export interface SchemaError {
  readonly schemaPath: string;
  readonly dataPath: string;
  readonly cause: string;
}

const MAX_LENGTH = 256 * 1024;
const MAX_FAULTS = 100;

/** A small schema with patterns or references can take practically forever to evaluate. */
const TIMEOUT_MS = 1_000;

const DRAFTS = [["2020-12", Ajv2020], ["2019-09", Ajv2019], ["draft-07", Ajv], [
  "draft-06",
  Ajv,
]] as const;

function invalid(why: string): CodedError {
  return new CodedError("invalidArgument", `Cannot validate against the JSON schema: ${why}`);
}

/** Parses JSON or YAML. Empty text is an empty mapping, like a form with no input. */
export function readJsonOrYaml(what: string, text: string): unknown {
  if (text.length > MAX_LENGTH) throw invalid(`the ${what} has more than ${MAX_LENGTH} characters`);
  try {
    return text.trim() === "" ? {} : JSON.parse(text.trim());
  } catch {
    try {
      return JSON.parse(
        JSON.stringify(
          parseSimpleYaml(text),
          (_, value) => typeof value === "bigint" ? Number(value) : value,
        ),
      );
    } catch (error) {
      throw invalid(`the ${what} is neither JSON nor YAML: ${formatError(error)}`);
    }
  }
}

/**
 * Validates data and returns up to `MAX_FAULTS` errors; none for valid data.
 *
 * @throws CodedError `invalidArgument` if a text cannot be parsed or the schema is invalid.
 */
export function checkBySchema(schemaText: string, dataText: string): SchemaError[] {
  if (schemaText.trim() === "") throw invalid("the schema is empty");
  const [whole, data] = [readJsonOrYaml("schema", schemaText), readJsonOrYaml("data", dataText)];
  const isMapping = typeof whole === "object" && whole !== null && !Array.isArray(whole);
  if (!isMapping && typeof whole !== "boolean") throw invalid("the schema must be a mapping");
  // `$async` is dropped, because it would make the library return a promise.
  const { $schema: draft = "2020-12", $async: _, ...fields } = whole as Record<string, unknown>;
  const Checker = DRAFTS.find(([name]) => typeof draft === "string" && draft.includes(name))?.[1];
  if (Checker === undefined) {
    throw invalid(`$schema must be one of the drafts ${DRAFTS.map(([name]) => name).join(", ")}`);
  }
  const checker = new Checker({
    strict: false,
    allErrors: true,
    validateFormats: false,
    ownProperties: true,
    logger: false,
  });
  // Compiles the meta-schema outside the caller's timeout.
  checker.validateSchema({});
  const check = (): readonly ErrorObject[] => {
    const validate = checker.compile((isMapping ? fields : whole) as AnySchema);
    return validate(data) ? [] : validate.errors ?? [];
  };
  try {
    const errors: ReturnType<typeof check> = runInNewContext("check()", { check }, {
      timeout: TIMEOUT_MS,
    });
    return errors.slice(0, MAX_FAULTS).map(faultOf);
  } catch (error) {
    const why = formatError(error);
    throw invalid(
      // deno-lint-ignore batuta/no-message-matching -- node:vm writes this text
      /timed out/.test(why) ? `it takes longer than ${TIMEOUT_MS} ms` : why.slice(0, 2_000),
    );
  }
}

function faultOf(
  { schemaPath, instancePath, message = "is not valid", params }: ErrorObject,
): SchemaError {
  const which = params.additionalProperty ?? params.unevaluatedProperty ?? params.allowedValues;
  const cause = which === undefined
    ? message
    : `${message}: ${JSON.stringify(which).slice(0, 500)}`;
  return { schemaPath, dataPath: instancePath, cause };
}
