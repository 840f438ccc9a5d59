import type { Explanations } from '../../errors-explained.ts';

export const ERRORS: Explanations = {
  SUBJECT_UNKNOWN: {
    means: 'The schema registry has no such subject, or all its versions are deleted.',
    todo: '`robust-server schema ls` lists the subjects.',
  },
  SUBJECT_INVALID: {
    means: 'The name of a subject is empty, too long, or has control characters.',
    todo: 'Use 1 to 255 printable characters.',
  },
  SCHEMA_UNKNOWN: {
    means: 'No schema has this id, or no version of the subject matches this schema.',
    todo: 'Register the schema, or query the cluster where it was registered.',
  },
  SCHEMA_VERSION_UNKNOWN: {
    means: 'The subject has no such version.',
    todo: '`robust-server schema ls SUBJECT` lists its versions.',
  },
  SCHEMA_VERSION_INVALID: {
    means: 'The schema version is invalid.',
    todo: 'Use a positive number, or `latest`.',
  },
  SCHEMA_INVALID: {
    means:
      'A schema is invalid, too large or too expensive to parse, or refers to something that is not among its references.',
    todo: 'The message says which. Register the schemas that it imports first, and list them as references.',
  },
  SCHEMA_INCOMPATIBLE: {
    means: 'A new version would break the compatibility rule of its subject.',
    todo: 'Change the schema as the message says, or change the rule with `robust-server schema compatibility`.',
  },
  SCHEMA_DELETED: {
    means: 'The subject or version is already soft-deleted.',
    todo: 'To remove it permanently, delete it with `--permanent`.',
  },
  SCHEMA_NOT_DELETED: {
    means: 'A subject or version must be soft-deleted before it can be deleted permanently.',
    todo: 'Delete it without `--permanent` first.',
  },
  SCHEMA_REFERENCED: {
    means: 'The version cannot be deleted, because another schema refers to it.',
    todo: 'Delete that schema first.',
  },
  SCHEMA_LIMIT: {
    means: 'The registry has reached its limit on subjects, versions or bytes.',
    todo: 'Permanently delete schemas that are no longer used.',
  },
  COMPATIBILITY_INVALID: {
    means: 'There is no compatibility rule with this name.',
    todo: 'Use one that the message lists.',
  },
  MODE_INVALID: {
    means: 'The schema registry has no mode with this name.',
    todo: 'Use one that the message lists.',
  },
  SCHEMA_ID_AMBIGUOUS: {
    means: "The id belongs, or may belong, to another schema at a mirror's source, so a record could be misread.",
    todo: "Read mirrored records with the source's registry. To use this one, set the source's `schemaRegistry`, and permanently delete the schemas here whose ids differ.",
  },
  SCHEMA_IMPORT_REFUSED: {
    means:
      'An imported id or version belongs to another schema, or the request does not fit the mode: `IMPORT` requires an id, and other modes refuse one.',
    todo: 'Permanently delete the other schema, or change the mode with `robust-server schema mode`.',
  },
  MODE_NOT_SET: {
    means: 'The subject has no mode of its own, so the default applies.',
    todo: 'Add `?defaultToGlobal=true` to get the effective mode.',
  },
  SUBJECT_READ_ONLY: {
    means: 'The subject, or the whole schema registry, is in a read-only mode.',
    todo: 'Run `robust-server schema mode [SUBJECT] --set readwrite` first.',
  },
  COMPATIBILITY_NOT_SET: {
    means: 'The subject has no compatibility rule of its own, so the default applies.',
    todo: 'Add `?defaultToGlobal=true` to get the effective rule.',
  },
};
