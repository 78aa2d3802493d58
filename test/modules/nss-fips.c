/* NSS has its FIPS token behind an entry point of its own. This module offers that token under the standard name. */
unsigned long FC_GetFunctionList(void **list);

unsigned long C_GetFunctionList(void **list) { return FC_GetFunctionList(list); }
