import { RobustError } from '@robustmq/core';

export function subjectUnknown(subject: string): RobustError {
  return new RobustError('SUBJECT_UNKNOWN', `there is no subject ${subject}`, {
    hint: 'robust-server schema ls lists the subjects',
  });
}

export function versionUnknown(subject: string, version: number | 'latest'): RobustError {
  return new RobustError('SCHEMA_VERSION_UNKNOWN', `subject ${subject} has no version ${version}`);
}

export function schemaUnknown(message: string): RobustError {
  return new RobustError('SCHEMA_UNKNOWN', message);
}

export function schemaInvalid(why: string): RobustError {
  return new RobustError('SCHEMA_INVALID', `the schema is invalid: ${why}`);
}

export function limitExceeded(what: string): RobustError {
  return new RobustError('SCHEMA_LIMIT', what, { hint: 'Permanently delete schemas that are no longer used' });
}
