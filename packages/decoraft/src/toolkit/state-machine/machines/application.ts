/**
 * An application is the machines of one project. They are released together, so they share the ID and the number of
 * their code, and one evaluation of each release. A release stays text until one of its classes is needed, and is
 * collected when none is referenced any more.
 */
import { DecoraftError, findCallerFile, getErrorMessage, hasCode, rethrowFault } from '../../base/index.js';
import {
  BUNDLE_PART,
  type ClassCode,
  type ClassDescription,
  type Code,
  type ModuleCode,
  parseStored,
  type ReleaseManifest,
} from '../../protocol/index.js';
import { loadProgram } from '../modules/load.js';
import { type BundledClass, defineOperations, type MachineFacts, type Release } from './definition.js';

/** Returns a text of `protocol/release-format.ts`. The engine only creates the string at the first call. */
type ReadText = () => string;

/** The contents of the generated file `application.release.ts`. */
interface ApplicationOptions {
  /** See `Code.application`. */
  readonly name: string;
  /** The ID of the current code, and the number that its release has or will get. */
  readonly id: string;
  readonly number: number;
  /** The modules of Decoraft that releases and drafts import, by specifier. They share this copy with the program. */
  readonly externals: Readonly<Record<string, object>>;
  /** The oldest first. */
  readonly manifests: readonly ReadText[];
  /** By hash. */
  readonly parts: Readonly<Record<string, ReadText>>;
}

/** A release or a draft. */
interface StoredCode {
  readonly manifest: string;
  readPart(hash: string): string;
  /** Loads a module that is not among {@link ApplicationOptions.externals}. */
  require(specifier: string): object | undefined;
}

/** By the keys of the classes. */
type Classes = ReadonlyMap<string, BundledClass>;

/** Each class keeps the others of its evaluation alive, so that no release is loaded twice at the same time. */
const classesByPrototype = new WeakMap<object, Classes>();

/** The releases of one project. Created by generated code, not by users. */
export class Application {
  readonly #options: ApplicationOptions;
  readonly #origin = findCallerFile(Application) ?? '';
  readonly #releasesByKey = new Map<string, Release[]>();
  readonly #loaded = new Map<string, WeakRef<Classes>>();

  constructor(options: ApplicationOptions) {
    this.#options = options;
    for (const read of options.manifests) this.#addRelease(read);
  }

  /** Returns the facts about a current class that depend on the whole application. */
  getFacts(key: string, own: ClassCode): MachineFacts {
    const { id, number } = this.#options;
    const releases = this.#releasesByKey.get(key);
    const last = releases?.at(-1);
    return {
      code: this.#toCode(own, this.#options),
      place: { application: this, key, classId: own.id },
      isReleased: last?.id === id && last.number === number,
      ...(releases && { releases }),
    };
  }

  /** Whether this build has the release with this ID, but without the class with this key. */
  lacksClass(id: string, key: string): boolean {
    const owners = [...this.#releasesByKey].filter(([, releases]) => releases.some((each) => each.id === id));
    return owners.length > 0 && owners.every(([other]) => other !== key);
  }

  /** Returns the classes of a release or draft. Only calls `read` if those with this name are not in memory. */
  load(name: string, read: () => StoredCode | undefined): Classes | undefined {
    const known = this.#loaded.get(name)?.deref();
    const stored = known ? undefined : read();
    if (!stored) return known;
    const classes = this.#evaluate(stored);
    this.#loaded.set(name, new WeakRef(classes));
    return classes;
  }

  #addRelease(readManifest: ReadText): void {
    const { descriptions, id, number } = parseStored(readManifest()).head as ReleaseManifest;
    const read = (): StoredCode => ({
      manifest: readManifest(),
      readPart: (hash) => this.#options.parts[hash]!(),
      require: (specifier) => process.getBuiltinModule(specifier),
    });
    const loadAll = (): Classes => {
      try {
        return this.load(`${number}-${id}`, read)!;
      } catch (cause) {
        rethrowFault(cause);
        if (id === this.#options.id || hasCode(cause, 'SchemaMismatch')) throw cause;
        // A migration may start at a release that no node has ever been able to run.
        const problem = `release ${number} of ${this.#options.name} fails while it loads: ${getErrorMessage(cause)}`;
        const remedy =
          'if no group has run it or a later one, run `npx decoraft release --discard` with their files';
        throw new DecoraftError('SchemaMismatch', `${problem}; ${remedy}`, { cause });
      }
    };
    for (const key of Object.keys(descriptions)) {
      this.#releasesByKey.getOrInsert(key, []).push({ id, number, load: () => loadAll().get(key)! });
    }
  }

  #evaluate(stored: StoredCode): Classes {
    const manifest = parseStored(stored.manifest).head as ReleaseManifest;
    const externals = manifest.externals.map(
      (specifier) => [specifier, this.#options.externals[specifier] ?? stored.require(specifier)] as const,
    );
    const descriptions = Object.entries(manifest.descriptions).map(
      ([key, hash]) => [key, parseStored(stored.readPart(hash)).head as ClassDescription] as const,
    );
    const types = loadProgram({
      rules: manifest.rules ?? 1,
      release: manifest.number,
      modules: manifest.modules.map((hash) => parseModule(stored.readPart(hash))),
      classes: manifest.classes,
      proofs: descriptions.map(([, { proofs }]) => proofs),
      externals: Object.fromEntries(externals),
      origin: this.#origin,
    });
    const classes = new Map<string, BundledClass>();
    for (const [at, [key, { code, proofs: _proofs, table, ...facts }]] of descriptions.entries()) {
      const type = defineOperations(types[at]!, table, {
        ...facts,
        code: this.#toCode(code, manifest),
        place: { application: this, key, classId: code.id },
      });
      classes.set(key, type);
      classesByPrototype.set(type.prototype as object, classes);
    }
    return classes;
  }

  #toCode(code: ClassCode, { id, number }: Pick<Release, 'id' | 'number'>): Code {
    const { declarations, fingerprint, migrations } = code;
    return {
      application: this.#options.name,
      id,
      release: number,
      fingerprint: { ...fingerprint, [BUNDLE_PART]: id },
      ...(declarations && { declarations }),
      ...(migrations && { migrations }),
    };
  }
}

function parseModule(text: string): ModuleCode {
  const { body, head } = parseStored(text);
  return { ...(head as Omit<ModuleCode, 'code'>), code: body };
}
