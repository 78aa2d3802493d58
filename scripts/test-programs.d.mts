export interface TestProgram {
  readonly places: readonly string[];
  readonly debianPackage: string;
  readonly service?: string;
  readonly why: string;
}
export declare const PROGRAMS: readonly TestProgram[];
export declare const MODULE_PROGRAMS: readonly TestProgram[];
export declare const APPLICATION_PROGRAMS: readonly TestProgram[];
export declare function describeProgram(program: TestProgram): readonly string[];
