--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: keyferry; Type: SCHEMA; Schema: -; Owner: keyferry
--

CREATE SCHEMA keyferry;


ALTER SCHEMA keyferry OWNER TO keyferry;

SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: entries; Type: TABLE; Schema: keyferry; Owner: keyferry
--

CREATE TABLE keyferry.entries (
    run text NOT NULL,
    seq bigint NOT NULL,
    at bigint NOT NULL,
    hash bytea NOT NULL,
    payload text NOT NULL,
    writer text NOT NULL,
    ticket bigint NOT NULL
);


ALTER TABLE keyferry.entries OWNER TO keyferry;

--
-- Name: holders; Type: TABLE; Schema: keyferry; Owner: keyferry
--

CREATE TABLE keyferry.holders (
    run text NOT NULL,
    id text NOT NULL,
    name text NOT NULL,
    is_owner boolean NOT NULL,
    until timestamp with time zone NOT NULL,
    lease interval NOT NULL,
    is_doubted boolean DEFAULT false NOT NULL
);


ALTER TABLE keyferry.holders OWNER TO keyferry;

--
-- Name: items; Type: TABLE; Schema: keyferry; Owner: keyferry
--

CREATE TABLE keyferry.items (
    run text NOT NULL,
    idx integer NOT NULL,
    line text NOT NULL
);


ALTER TABLE keyferry.items OWNER TO keyferry;

--
-- Name: messages; Type: TABLE; Schema: keyferry; Owner: keyferry
--

CREATE TABLE keyferry.messages (
    id bigint NOT NULL,
    run text,
    message text NOT NULL
);


ALTER TABLE keyferry.messages OWNER TO keyferry;

--
-- Name: messages_id_seq; Type: SEQUENCE; Schema: keyferry; Owner: keyferry
--

CREATE SEQUENCE keyferry.messages_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;


ALTER TABLE keyferry.messages_id_seq OWNER TO keyferry;

--
-- Name: messages_id_seq; Type: SEQUENCE OWNED BY; Schema: keyferry; Owner: keyferry
--

ALTER SEQUENCE keyferry.messages_id_seq OWNED BY keyferry.messages.id;


--
-- Name: ranges; Type: TABLE; Schema: keyferry; Owner: keyferry
--

CREATE TABLE keyferry.ranges (
    run text NOT NULL,
    first integer NOT NULL,
    last integer NOT NULL,
    holder text NOT NULL
);


ALTER TABLE keyferry.ranges OWNER TO keyferry;

--
-- Name: runs; Type: TABLE; Schema: keyferry; Owner: keyferry
--

CREATE TABLE keyferry.runs (
    run text NOT NULL,
    last_seq bigint NOT NULL,
    items integer NOT NULL,
    next_item integer,
    targets text[]
);


ALTER TABLE keyferry.runs OWNER TO keyferry;

--
-- Name: version; Type: TABLE; Schema: keyferry; Owner: keyferry
--

CREATE TABLE keyferry.version (
    version integer NOT NULL
);


ALTER TABLE keyferry.version OWNER TO keyferry;

--
-- Name: messages id; Type: DEFAULT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.messages ALTER COLUMN id SET DEFAULT nextval('keyferry.messages_id_seq'::regclass);


--
-- Data for Name: entries; Type: TABLE DATA; Schema: keyferry; Owner: keyferry
--

COPY keyferry.entries (run, seq, at, hash, payload, writer, ticket) FROM stdin;
20270102-042842-303160	1	1798864122844	\\x0a59e1c7b1238953671feea2e0ca7e73375011e308834438c2c98765756bc63d	{"kind":"run","run":"20270102-042842-303160","plan":{"format":2,"playbook":"to-hsm","title":"Move keys from any source into an HSM","inputs":{"prefix":"","extractable":false,"keep":"","allow_lost":"","allow_undeletable":false,"allow_weak":"","without_certificates":false,"wrapping_bits":3072},"devices":[{"role":"source","name":"source","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIM0389e613ff38","label":"generic"},{"role":"target","name":"target","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIMcc890173ec41","label":"generic"}],"approvers":{},"summary":{"total":1,"move":1,"skip":0,"block":0,"duplicate":0},"prepare":[{"id":"prepare_1","do":"source.report-certificates","summary":"Name the certificates, public keys and data objects that no private key takes along, because they do not move","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"pair","do":"target.generate-rsa-key-pair","summary":"Generate an RSA key pair on the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"public","do":"target.export-public-key","summary":"Read a public key from the device","device":"target","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"wrapper","do":"source.import-public-key","summary":"Create a wrapping key from a public key","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null}],"canary":{"id":"canary_1","do":"source.generate-key","summary":"Generate a symmetric key on the device","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null},"mechanisms":{"rsa-oaep-sha256":1},"canaryMechanisms":{"aes":"rsa-oaep-sha256"},"trials":[{"kind":"aes-256","mechanism":"rsa-oaep-sha256","result":"works"}],"each":[{"id":"each_1","do":"source.require-attribute","summary":"Skip the key if it is not exportable","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"half","do":"source.export-public-key","summary":"Read a public key from the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_3","do":"target.import-public-half","summary":"Create the public key of a private key from another device, if it is missing","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"wrapped","do":"source.wrap-key","summary":"Wrap a key under a wrapping key, inside the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"copy","do":"target.unwrap-key","summary":"Create a key from a wrapped key, inside the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":"copy","differs":["extractable"]},{"id":"each_6","do":"verify.same-key","summary":"Compare two keys. Neither key leaves its device","device":"keyferry","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"certificates","do":"source.export-certificates","summary":"Read the certificates that have the id of a key","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_8","do":"target.import-certificates","summary":"Create the certificates of a key that the device does not have yet","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null}],"afterEach":[],"finally":[{"id":"finally_1","do":"source.delete-key","summary":"Destroy a key on the device","device":"source","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"key of step wrapper","deletes":"temporary"},{"id":"finally_2","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"private key of step pair","deletes":"temporary"},{"id":"finally_3","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"public key of step pair","deletes":"temporary"}],"exposesPlaintext":false,"estimateSeconds":1.1,"salt":"4389e3d06516b5ae5ee30c97e191f6db","fingerprinted":true,"itemsHash":"9d16d28955255bd9decec6174b18f2038c55216ce408e688066d92cff0a3509f","blocks":[],"warnings":["the list names 1 of the 2 keys on source","the estimate of 1.1 s is based on a guess of 2000 keys per second for source, which is simulated, and includes 1 s to generate RSA key pairs"],"differences":[{"object":"key","attribute":"extractable","from":"true","reason":"Nobody can ever export the copy; to keep the value of the source, use -i extractable=true","count":1},{"object":"key","attribute":"local","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"always-sensitive","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"key-gen-mechanism","from":"set","reason":"The new device records that it has not generated the key itself","count":1}],"effects":[{"fate":"created","device":"target","what":"secret key","name":"orders-0001","count":1,"isOfItems":true},{"fate":"temporary","device":"target","what":"private wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false}],"version":"0.5.0","createdAt":"2027-01-02T04:28:42.736Z","inventory":{"serial":"SIM0389e613ff38","keys":2},"keyList":"the keys that the migration has chosen","migration":"shared/move","playbookFile":{"path":"/srv/samples/keyferry/playbooks/to-hsm.yaml","isShipped":true,"unused":[]},"document":{"format":2,"playbook":{"keyferry":1,"playbook":"to-hsm","title":"Move keys from any source into an HSM","devices":{"source":"key-source","target":"key-target"},"inputs":{"prefix":{"type":"string","default":"","description":"moves the keys whose label begins with this text"},"extractable":{"type":"boolean","default":false,"description":"with false, the new keys can never be exported again"},"keep":{"type":"string","default":"","description":"attributes that keep the value of the source, with commas between them: private, sensitive, sign-recover"},"allow_lost":{"type":"string","default":"","description":"restrictions that the new keys may lack, with commas between them, such as end-date"},"allow_undeletable":{"type":"boolean","default":false,"description":"also copies keys that nobody can delete; nobody can delete the copy either"},"allow_weak":{"type":"string","default":"","description":"weaker mechanisms for devices that have no better one, with commas between them: aes-cbc-pad, rsa-pkcs1"},"without_certificates":{"type":"boolean","default":false,"description":"leaves out the certificates of the keys, for a target that stores none"},"wrapping_bits":{"type":"integer","enum":[2048,3072,4096],"default":3072,"description":"the length of the RSA key that wraps the keys"}},"keys":{"from":"source","where":"key.class != \\"public\\" && !key.is_login && key.label.startsWith(inputs.prefix)"},"prepare":[{"do":"source.report-certificates"},{"id":"pair","do":"target.generate-rsa-key-pair","with":{"purpose":"wrapping","label":"transit_wrap","modulus-bits":"${{ inputs.wrapping_bits }}"}},{"id":"public","do":"target.export-public-key","with":{"key":"${{ steps.pair.public_key }}"}},{"id":"wrapper","do":"source.import-public-key","with":{"public-key":"${{ steps.public.pem }}","label":"transit_wrap","purpose":"wrapping"}}],"canary":{"do":"source.generate-key","with":{"type":"aes","bits":256,"label":"keyferry-canary","extractable":true}},"each":[{"name":"Skip the key if it is not exportable","do":"source.require-attribute","with":{"key":"${{ key }}","name":"extractable","value":true},"otherwise":"skip"},{"when":"key.class == \\"private\\"","steps":[{"id":"half","do":"source.export-public-key","with":{"key":"${{ key }}"}},{"do":"target.import-public-half","with":{"public-key":"${{ steps.half.pem }}","like":"${{ key }}"}}]},{"id":"wrapped","do":"source.wrap-key","with":{"key":"${{ key }}","wrapping-key":"${{ steps.wrapper.key }}","mechanism":"auto"}},{"id":"copy","do":"target.unwrap-key","with":{"wrapped-key":"${{ steps.wrapped.data }}","unwrapping-key":"${{ steps.pair.private_key }}","like":"${{ key }}","mechanism":"auto","attributes":{"extractable":"${{ inputs.extractable }}"},"keep":"${{ inputs.keep }}","allow-lost":"${{ inputs.allow_lost }}","allow-undeletable":"${{ inputs.allow_undeletable }}"}},{"do":"verify.same-key","with":{"source":"${{ key }}","target":"${{ steps.copy.key }}"}},{"when":"key.class == \\"private\\"","steps":[{"id":"certificates","do":"source.export-certificates","with":{"key":"${{ key }}"}},{"when":"!inputs.without_certificates","do":"target.import-certificates","with":{"certificates":"${{ steps.certificates.data }}","like":"${{ key }}"}}]}],"finally":[{"do":"source.delete-key","with":{"key":"${{ steps.wrapper.key }}"}},{"do":"target.delete-key","with":{"key":"${{ steps.pair.private_key }}"}},{"do":"target.delete-key","with":{"key":"${{ steps.pair.public_key }}"}}],"policy":{"concurrency":64,"ramp":[1,10,"100%"],"stop-when":"failed > 10 || failed_share > 0.05"}},"name":"to-hsm","title":"Move keys from any source into an HSM","inputs":{"prefix":"","extractable":false,"keep":"","allow_lost":"","allow_undeletable":false,"allow_weak":"","without_certificates":false,"wrapping_bits":3072},"devices":[{"role":"source","name":"source","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIM0389e613ff38","label":"generic"},{"role":"target","name":"target","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIMcc890173ec41","label":"generic"}],"approvers":{},"exposesPlaintext":false,"salt":"4389e3d06516b5ae5ee30c97e191f6db","fingerprinted":true,"summary":{"total":1,"move":1,"skip":0,"block":0,"duplicate":0},"steps":{"prepare":[{"id":"prepare_1","do":"source.report-certificates","summary":"Name the certificates, public keys and data objects that no private key takes along, because they do not move","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"pair","do":"target.generate-rsa-key-pair","summary":"Generate an RSA key pair on the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"public","do":"target.export-public-key","summary":"Read a public key from the device","device":"target","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"wrapper","do":"source.import-public-key","summary":"Create a wrapping key from a public key","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null}],"canary":{"id":"canary_1","do":"source.generate-key","summary":"Generate a symmetric key on the device","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null},"each":[{"id":"each_1","do":"source.require-attribute","summary":"Skip the key if it is not exportable","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"half","do":"source.export-public-key","summary":"Read a public key from the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_3","do":"target.import-public-half","summary":"Create the public key of a private key from another device, if it is missing","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"wrapped","do":"source.wrap-key","summary":"Wrap a key under a wrapping key, inside the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"copy","do":"target.unwrap-key","summary":"Create a key from a wrapped key, inside the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":"copy","differs":["extractable"]},{"id":"each_6","do":"verify.same-key","summary":"Compare two keys. Neither key leaves its device","device":"keyferry","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"certificates","do":"source.export-certificates","summary":"Read the certificates that have the id of a key","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_8","do":"target.import-certificates","summary":"Create the certificates of a key that the device does not have yet","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null}],"after-each":[],"finally":[{"id":"finally_1","do":"source.delete-key","summary":"Destroy a key on the device","device":"source","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"key of step wrapper","deletes":"temporary"},{"id":"finally_2","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"private key of step pair","deletes":"temporary"},{"id":"finally_3","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"public key of step pair","deletes":"temporary"}]},"blocks":[],"warnings":["the list names 1 of the 2 keys on source","the estimate of 1.1 s is based on a guess of 2000 keys per second for source, which is simulated, and includes 1 s to generate RSA key pairs"],"differences":[{"object":"key","attribute":"extractable","from":"true","reason":"Nobody can ever export the copy; to keep the value of the source, use -i extractable=true","count":1},{"object":"key","attribute":"local","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"always-sensitive","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"key-gen-mechanism","from":"set","reason":"The new device records that it has not generated the key itself","count":1}],"effects":[{"fate":"created","device":"target","what":"secret key","name":"orders-0001","count":1,"isOfItems":true},{"fate":"temporary","device":"target","what":"private wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false}],"keyList":"the keys that the migration has chosen","mechanisms":{"rsa-oaep-sha256":1},"canaryMechanisms":{"aes":"rsa-oaep-sha256"},"items":"9d16d28955255bd9decec6174b18f2038c55216ce408e688066d92cff0a3509f"},"digest":"c96ade7fb1dad0fa4552d384eb255aa6392324b5c14c9f1efeaf4baac466eda2","typedInputs":[],"skipsBlocked":true,"stateDirectory":"/srv/samples/postgres/.keyferry"},"version":"0.5.0"}	d9845608-14a3-4240-a7e9-5892d82c6e09	0
20270102-042842-303160	2	1798864122845	\\x95a5472ed914bb350427b6c668679e7bb135e72108037c5247e05f5801915aef	{"kind":"check","name":"journal-items","result":"passed","detail":{"items":1,"sha256":"2759184b0fcdbdd0460ef0dcf591f87a30c68e386ab595a8a4b46d66d53638e0"}}	d9845608-14a3-4240-a7e9-5892d82c6e09	0
20270102-042842-303160	3	1798864123014	\\x6cbcf36cf5367ef160373b2fc887649c0a8ee36ed530853d785da9bd42b62930	{"kind":"owner","event":"started","pid":32276,"host":"vm","operator":"root","version":"0.5.0","clockAheadMs":0,"devices":[{"role":"source","manufacturer":"keyferry simulator","model":"generic","firmware":"1.0"},{"role":"target","manufacturer":"keyferry simulator","model":"generic","firmware":"1.0"},{"role":"verify","manufacturer":"","model":"","firmware":""},{"role":"file","manufacturer":"","model":"","firmware":""}],"devicesFile":"../devices.yaml"}	d9845608-14a3-4240-a7e9-5892d82c6e09	3
20270102-042842-303160	4	1798864123048	\\x5c00af8de450b0332e88e210fc5ea7409845ae270769ec48ff68bfdde1202d02	{"kind":"phase","generation":1,"from":"planned","to":"preparing","reason":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	4
20270102-042842-303160	5	1798864123072	\\xcd8b27b14a4140c0ad2108b19307b3adb1dd3550ccfe72585ca7e1c3b736f7ee	{"kind":"intent","call":{"generation":1,"scope":"prepare","item":null,"step":"pair","attempt":1},"action":"generate-rsa-key-pair","device":"target","expectation":{"kind":"marker","id":"3737deebc39cb2ef5d14bb17c4cedd15"}}	d9845608-14a3-4240-a7e9-5892d82c6e09	5
20270102-042842-303160	6	1798864124092	\\x95b4e2e54d03c05f8295bc2eb7476a2e8330f18975bc87d304feea50c3af06ae	{"kind":"outcome","call":{"generation":1,"scope":"prepare","item":null,"step":"pair","attempt":1},"result":"applied","settled":true,"outputs":{"public_key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"public","type":"rsa","id":"3737deebc39cb2ef5d14bb17c4cedd15","label":"7472616e7369745f77726170","fingerprint":null}},"private_key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"private","type":"rsa","id":"3737deebc39cb2ef5d14bb17c4cedd15","label":"7472616e7369745f77726170","fingerprint":null}},"spki_sha256":"10a327ff5222b7aba34c7e069c0ffb98d1cae989ff8454c9b8298c796b264235","is_marked":true},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	6
20270102-042842-303160	7	1798864124094	\\x0600496cc2c89130cb0982919bfd332c05138091782895967ffd1cc3282556f4	{"kind":"intent","call":{"generation":1,"scope":"prepare","item":null,"step":"wrapper","attempt":1},"action":"import-public-key","device":"source","expectation":{"kind":"marker","id":"3737deebc39ca83dbc75b2aa2cdf7ac3"}}	d9845608-14a3-4240-a7e9-5892d82c6e09	7
20270102-042842-303160	8	1798864124111	\\xc9adfba4957216647eb0b8771e7553178a3eac7a88172648c0519f10604f6b23	{"kind":"outcome","call":{"generation":1,"scope":"prepare","item":null,"step":"wrapper","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"source","locator":{"serial":"SIM0389e613ff38","class":"public","type":"rsa","id":"3737deebc39ca83dbc75b2aa2cdf7ac3","label":"7472616e7369745f77726170","fingerprint":null}},"spki_sha256":"10a327ff5222b7aba34c7e069c0ffb98d1cae989ff8454c9b8298c796b264235"},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	8
20270102-042842-303160	9	1798864124112	\\xf4150a187a52bd7b90579fc58205b895fab8aae917b9459ff38267c70b4dbc4e	{"kind":"phase","generation":1,"from":"preparing","to":"proving","reason":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	9
20270102-042842-303160	10	1798864124128	\\xb0742ec49d9b08fd2846908c1b513f636f902a6172db54c3430efad43810eb76	{"kind":"check","name":"wrapping-key wrapped → copy","result":"passed","detail":{"spkiSha256":"10a327ff5222b7aba34c7e069c0ffb98d1cae989ff8454c9b8298c796b264235"}}	d9845608-14a3-4240-a7e9-5892d82c6e09	10
20270102-042842-303160	11	1798864124145	\\xc5eebb9864109d330fec2aa5b6aebb3cc1d222980dcfa19f05955b533c48ec5b	{"kind":"intent","call":{"generation":1,"scope":"canary","item":-1,"step":"canary_1","attempt":1},"action":"generate-key","device":"source","expectation":{"kind":"marker","id":"3737deebc39c84e6cb5a20c974156aa7"}}	d9845608-14a3-4240-a7e9-5892d82c6e09	11
20270102-042842-303160	12	1798864124158	\\xb17d55f711a969c5f306e444ce48fde3b83c2c6c37aa5d7b228934de2983ba63	{"kind":"outcome","call":{"generation":1,"scope":"canary","item":-1,"step":"canary_1","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"source","locator":{"serial":"SIM0389e613ff38","class":"secret","type":"aes","id":"3737deebc39c84e6cb5a20c974156aa7","label":"6b657966657272792d63616e617279","fingerprint":null}}},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	12
20270102-042842-303160	13	1798864124163	\\x2dd93fcc1551e7d658e058591ca822a5732d96648e18ff4869de0211523b21a0	{"kind":"intent","call":{"generation":1,"scope":"each","item":-1,"step":"copy","attempt":1},"action":"unwrap-key","device":"target","expectation":{"kind":"count","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"3737deebc39c84e6cb5a20c974156aa7","label":"6b657966657272792d63616e617279","fingerprint":{"method":"encrypt-ecb","value":"4c14563d1bf4865520a426e4e12c52826e5ff1dcaf3b2c2e29df00ac71998fcb"}},"named":0,"same":0}}	d9845608-14a3-4240-a7e9-5892d82c6e09	13
20270102-042842-303160	14	1798864124180	\\x5325334de3c1f97fb0639c41d2a377caddcaaa22dba2e933dd0f304f62599d64	{"kind":"outcome","call":{"generation":1,"scope":"each","item":-1,"step":"copy","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"3737deebc39c84e6cb5a20c974156aa7","label":"6b657966657272792d63616e617279","fingerprint":null}}},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	14
20270102-042842-303160	15	1798864124186	\\x587fe52bf8dc8793233cfbb1388832494e7ebcec809aa9af63d44902ed7c3f7a	{"kind":"intent","call":{"generation":1,"scope":"undo","item":-1,"step":"copy.key","attempt":1},"action":"delete-key","device":"target","expectation":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	15
20270102-042842-303160	16	1798864124200	\\x9ab84ca636efc757514c48fe3b88c379b0e43c44d5eea26b78c1f13ee2220ace	{"kind":"outcome","call":{"generation":1,"scope":"undo","item":-1,"step":"copy.key","attempt":1},"result":"applied","settled":true,"outputs":null,"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	16
20270102-042842-303160	17	1798864124201	\\xcaf653127e8d1a52934b321b4e36ebbdb7abcd80956f55ab754bd1f6c89faf91	{"kind":"intent","call":{"generation":1,"scope":"undo","item":-1,"step":"canary_1.key","attempt":1},"action":"delete-key","device":"source","expectation":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	17
20270102-042842-303160	18	1798864124214	\\xac367616d6f5c53ca9d11ac45e600ec99b757d419e7561b699e04c07658e1a8b	{"kind":"outcome","call":{"generation":1,"scope":"undo","item":-1,"step":"canary_1.key","attempt":1},"result":"applied","settled":true,"outputs":null,"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	18
20270102-042842-303160	19	1798864124215	\\x1f81ddc2744a8a1b406cddf7cfca7020b085656578715aea8513629136581ab0	{"kind":"check","name":"canary","result":"passed","detail":{"generation":1,"verification":{"method":"encrypt-ecb","strength":"strong","result":"same"}}}	d9845608-14a3-4240-a7e9-5892d82c6e09	19
20270102-042842-303160	20	1798864124225	\\x9cce38f3b386c281a013697b22d7c5a4f492ea731e5c9f854831cdda66544b0a	{"kind":"phase","generation":1,"from":"proving","to":"moving","reason":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	20
20270102-042849-1f3cb9	31	1798864131686	\\x6c2d82e7ebfb9a5e0f5c21ba84dba9aa6bb8af8173ac502046d1eff145aeda2f	{"kind":"phase","generation":1,"from":"finishing","to":"done","reason":null}	906e8a82-1087-430e-a544-25534b9c3b34	31
20270102-042842-303160	21	1798864124261	\\x94759c2ee548c11bb52cdeababb68ea75f545d386f4e770018089a1a052f3e40	{"kind":"intent","call":{"generation":1,"scope":"each","item":0,"step":"copy","attempt":1},"action":"unwrap-key","device":"target","expectation":{"kind":"count","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"656ddfa99c4f3ee8df2effd15cf53fa6","label":"6f72646572732d30303031","fingerprint":{"method":"encrypt-ecb","value":"8da7bc63960fde78f56458f9ae34f8aca0a76122f6acdb6eeebfa5a421f603f4"}},"named":0,"same":0}}	d9845608-14a3-4240-a7e9-5892d82c6e09	21
20270102-042842-303160	22	1798864124269	\\x4e9e1a2c9b8ed0def90307fdcbe26351ac43ed9a7a12294c4bf40710b5d9e1a8	{"kind":"outcome","call":{"generation":1,"scope":"each","item":0,"step":"copy","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"656ddfa99c4f3ee8df2effd15cf53fa6","label":"6f72646572732d30303031","fingerprint":{"method":"encrypt-ecb","value":"8da7bc63960fde78f56458f9ae34f8aca0a76122f6acdb6eeebfa5a421f603f4"}}}},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	22
20270102-042842-303160	23	1798864124271	\\xd3c775c830d48af7d32d01c2775fededb942f2d8a7ac6131d52a037c602e4b4d	{"kind":"item","item":0,"state":"migrated","reason":null,"target":{"device":"target","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"656ddfa99c4f3ee8df2effd15cf53fa6","label":"6f72646572732d30303031","fingerprint":{"method":"encrypt-ecb","value":"8da7bc63960fde78f56458f9ae34f8aca0a76122f6acdb6eeebfa5a421f603f4"}},"kcv":"92eff5"},"verification":{"method":"encrypt-ecb","strength":"strong","result":"same"},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	23
20270102-042842-303160	24	1798864124300	\\xe21b639fbf97b96a0588603f0da40aceb2d908644be2ca4694f2a8e6380227a5	{"kind":"phase","generation":1,"from":"moving","to":"finishing","reason":null,"ending":{"state":"done","error":null}}	d9845608-14a3-4240-a7e9-5892d82c6e09	24
20270102-042842-303160	25	1798864124344	\\xb709b6a222bd241dfda1b8e95e5210bc8ea3e0d81cb5f5a92e3e3155c6c50214	{"kind":"intent","call":{"generation":1,"scope":"finally","item":null,"step":"finally_1","attempt":1},"action":"delete-key","device":"source","expectation":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	25
20270102-042842-303160	26	1798864124358	\\xf6438a3931dbffbd83470b4766badabd754d6c5b99309919719eea739af8c98a	{"kind":"outcome","call":{"generation":1,"scope":"finally","item":null,"step":"finally_1","attempt":1},"result":"applied","settled":true,"outputs":{},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	26
20270102-042842-303160	27	1798864124359	\\x2378ba54d1b9720e221754da62da1d0f82d524f735b05a2e227a841d8a70f0ab	{"kind":"intent","call":{"generation":1,"scope":"finally","item":null,"step":"finally_2","attempt":1},"action":"delete-key","device":"target","expectation":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	27
20270102-042842-303160	28	1798864124368	\\x079ab768a50ecd06ba4fd22ac88c3e454aaa0ab0a158eaf4832d07cc82a173c0	{"kind":"outcome","call":{"generation":1,"scope":"finally","item":null,"step":"finally_2","attempt":1},"result":"applied","settled":true,"outputs":{},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	28
20270102-042842-303160	29	1798864124368	\\xf4cae4812bd18b58a558b84dd16e4d4d22f5fe3200b0c5429be95396f393df47	{"kind":"intent","call":{"generation":1,"scope":"finally","item":null,"step":"finally_3","attempt":1},"action":"delete-key","device":"target","expectation":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	29
20270102-042842-303160	30	1798864124373	\\x191ff6dc08f443015ae95b54b54750e1b3320cd71d653ee100049b435d961838	{"kind":"outcome","call":{"generation":1,"scope":"finally","item":null,"step":"finally_3","attempt":1},"result":"applied","settled":true,"outputs":{},"error":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	30
20270102-042842-303160	31	1798864124389	\\xf7b260123941ea7914442a26bf7bc27553cf4d566e7f11ab7242a7dec5057672	{"kind":"phase","generation":1,"from":"finishing","to":"done","reason":null}	d9845608-14a3-4240-a7e9-5892d82c6e09	31
20270102-042842-303160	32	1798864124397	\\xa4f140af3a266532489a881ed81bcfdb78e169ad54831974396c9627c081cbdd	{"kind":"owner","event":"stopped","pid":32276,"host":"vm"}	d9845608-14a3-4240-a7e9-5892d82c6e09	32
20270102-042849-1f3cb9	1	1798864129603	\\x3d3e317f01b3fe2d14c8265a903730c4757a0d3198f191182791f0c30775cd5e	{"kind":"run","run":"20270102-042849-1f3cb9","plan":{"format":2,"playbook":"to-hsm","title":"Move keys from any source into an HSM","inputs":{"prefix":"","extractable":false,"keep":"","allow_lost":"","allow_undeletable":false,"allow_weak":"","without_certificates":false,"wrapping_bits":3072},"devices":[{"role":"source","name":"source","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIM0389e613ff38","label":"generic"},{"role":"target","name":"target","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIMcc890173ec41","label":"generic"}],"approvers":{},"summary":{"total":1,"move":1,"skip":0,"block":0,"duplicate":0},"prepare":[{"id":"prepare_1","do":"source.report-certificates","summary":"Name the certificates, public keys and data objects that no private key takes along, because they do not move","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"pair","do":"target.generate-rsa-key-pair","summary":"Generate an RSA key pair on the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"public","do":"target.export-public-key","summary":"Read a public key from the device","device":"target","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"wrapper","do":"source.import-public-key","summary":"Create a wrapping key from a public key","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null}],"canary":{"id":"canary_1","do":"source.generate-key","summary":"Generate a symmetric key on the device","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null},"mechanisms":{"rsa-oaep-sha256":1},"canaryMechanisms":{"aes":"rsa-oaep-sha256"},"trials":[{"kind":"aes-256","mechanism":"rsa-oaep-sha256","result":"works"}],"each":[{"id":"each_1","do":"source.require-attribute","summary":"Skip the key if it is not exportable","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"half","do":"source.export-public-key","summary":"Read a public key from the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_3","do":"target.import-public-half","summary":"Create the public key of a private key from another device, if it is missing","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"wrapped","do":"source.wrap-key","summary":"Wrap a key under a wrapping key, inside the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"copy","do":"target.unwrap-key","summary":"Create a key from a wrapped key, inside the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":"copy","differs":["extractable"]},{"id":"each_6","do":"verify.same-key","summary":"Compare two keys. Neither key leaves its device","device":"keyferry","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"certificates","do":"source.export-certificates","summary":"Read the certificates that have the id of a key","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_8","do":"target.import-certificates","summary":"Create the certificates of a key that the device does not have yet","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null}],"afterEach":[],"finally":[{"id":"finally_1","do":"source.delete-key","summary":"Destroy a key on the device","device":"source","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"key of step wrapper","deletes":"temporary"},{"id":"finally_2","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"private key of step pair","deletes":"temporary"},{"id":"finally_3","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"public key of step pair","deletes":"temporary"}],"exposesPlaintext":false,"estimateSeconds":1.1,"salt":"189533970e40922931cc95b2ba3897f1","fingerprinted":true,"itemsHash":"94d7b95143308869af1fd42bc3a70866ead1fc7185e86c173a4a0ef89ec67930","blocks":[],"warnings":["the list names 1 of the 3 keys on source","the estimate of 1.1 s is based on a guess of 2000 keys per second for source, which is simulated, and includes 1 s to generate RSA key pairs"],"differences":[{"object":"key","attribute":"extractable","from":"true","reason":"Nobody can ever export the copy; to keep the value of the source, use -i extractable=true","count":1},{"object":"key","attribute":"local","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"always-sensitive","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"key-gen-mechanism","from":"set","reason":"The new device records that it has not generated the key itself","count":1}],"effects":[{"fate":"created","device":"target","what":"secret key","name":"payments-0001","count":1,"isOfItems":true},{"fate":"temporary","device":"target","what":"private wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false}],"version":"0.5.0","createdAt":"2027-01-02T04:28:49.426Z","inventory":{"serial":"SIM0389e613ff38","keys":3},"keyList":"the keys that the migration has chosen","migration":"shared/move","playbookFile":{"path":"/srv/samples/keyferry/playbooks/to-hsm.yaml","isShipped":true,"unused":[]},"document":{"format":2,"playbook":{"keyferry":1,"playbook":"to-hsm","title":"Move keys from any source into an HSM","devices":{"source":"key-source","target":"key-target"},"inputs":{"prefix":{"type":"string","default":"","description":"moves the keys whose label begins with this text"},"extractable":{"type":"boolean","default":false,"description":"with false, the new keys can never be exported again"},"keep":{"type":"string","default":"","description":"attributes that keep the value of the source, with commas between them: private, sensitive, sign-recover"},"allow_lost":{"type":"string","default":"","description":"restrictions that the new keys may lack, with commas between them, such as end-date"},"allow_undeletable":{"type":"boolean","default":false,"description":"also copies keys that nobody can delete; nobody can delete the copy either"},"allow_weak":{"type":"string","default":"","description":"weaker mechanisms for devices that have no better one, with commas between them: aes-cbc-pad, rsa-pkcs1"},"without_certificates":{"type":"boolean","default":false,"description":"leaves out the certificates of the keys, for a target that stores none"},"wrapping_bits":{"type":"integer","enum":[2048,3072,4096],"default":3072,"description":"the length of the RSA key that wraps the keys"}},"keys":{"from":"source","where":"key.class != \\"public\\" && !key.is_login && key.label.startsWith(inputs.prefix)"},"prepare":[{"do":"source.report-certificates"},{"id":"pair","do":"target.generate-rsa-key-pair","with":{"purpose":"wrapping","label":"transit_wrap","modulus-bits":"${{ inputs.wrapping_bits }}"}},{"id":"public","do":"target.export-public-key","with":{"key":"${{ steps.pair.public_key }}"}},{"id":"wrapper","do":"source.import-public-key","with":{"public-key":"${{ steps.public.pem }}","label":"transit_wrap","purpose":"wrapping"}}],"canary":{"do":"source.generate-key","with":{"type":"aes","bits":256,"label":"keyferry-canary","extractable":true}},"each":[{"name":"Skip the key if it is not exportable","do":"source.require-attribute","with":{"key":"${{ key }}","name":"extractable","value":true},"otherwise":"skip"},{"when":"key.class == \\"private\\"","steps":[{"id":"half","do":"source.export-public-key","with":{"key":"${{ key }}"}},{"do":"target.import-public-half","with":{"public-key":"${{ steps.half.pem }}","like":"${{ key }}"}}]},{"id":"wrapped","do":"source.wrap-key","with":{"key":"${{ key }}","wrapping-key":"${{ steps.wrapper.key }}","mechanism":"auto"}},{"id":"copy","do":"target.unwrap-key","with":{"wrapped-key":"${{ steps.wrapped.data }}","unwrapping-key":"${{ steps.pair.private_key }}","like":"${{ key }}","mechanism":"auto","attributes":{"extractable":"${{ inputs.extractable }}"},"keep":"${{ inputs.keep }}","allow-lost":"${{ inputs.allow_lost }}","allow-undeletable":"${{ inputs.allow_undeletable }}"}},{"do":"verify.same-key","with":{"source":"${{ key }}","target":"${{ steps.copy.key }}"}},{"when":"key.class == \\"private\\"","steps":[{"id":"certificates","do":"source.export-certificates","with":{"key":"${{ key }}"}},{"when":"!inputs.without_certificates","do":"target.import-certificates","with":{"certificates":"${{ steps.certificates.data }}","like":"${{ key }}"}}]}],"finally":[{"do":"source.delete-key","with":{"key":"${{ steps.wrapper.key }}"}},{"do":"target.delete-key","with":{"key":"${{ steps.pair.private_key }}"}},{"do":"target.delete-key","with":{"key":"${{ steps.pair.public_key }}"}}],"policy":{"concurrency":64,"ramp":[1,10,"100%"],"stop-when":"failed > 10 || failed_share > 0.05"}},"name":"to-hsm","title":"Move keys from any source into an HSM","inputs":{"prefix":"","extractable":false,"keep":"","allow_lost":"","allow_undeletable":false,"allow_weak":"","without_certificates":false,"wrapping_bits":3072},"devices":[{"role":"source","name":"source","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIM0389e613ff38","label":"generic"},{"role":"target","name":"target","adapter":"pkcs11","driver":"simulated","trust":"simulated","serial":"SIMcc890173ec41","label":"generic"}],"approvers":{},"exposesPlaintext":false,"salt":"189533970e40922931cc95b2ba3897f1","fingerprinted":true,"summary":{"total":1,"move":1,"skip":0,"block":0,"duplicate":0},"steps":{"prepare":[{"id":"prepare_1","do":"source.report-certificates","summary":"Name the certificates, public keys and data objects that no private key takes along, because they do not move","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"pair","do":"target.generate-rsa-key-pair","summary":"Generate an RSA key pair on the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"public","do":"target.export-public-key","summary":"Read a public key from the device","device":"target","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"wrapper","do":"source.import-public-key","summary":"Create a wrapping key from a public key","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null}],"canary":{"id":"canary_1","do":"source.generate-key","summary":"Generate a symmetric key on the device","device":"source","effect":"create","pointOfNoReturn":false,"establishes":null},"each":[{"id":"each_1","do":"source.require-attribute","summary":"Skip the key if it is not exportable","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"half","do":"source.export-public-key","summary":"Read a public key from the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_3","do":"target.import-public-half","summary":"Create the public key of a private key from another device, if it is missing","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null},{"id":"wrapped","do":"source.wrap-key","summary":"Wrap a key under a wrapping key, inside the device","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"copy","do":"target.unwrap-key","summary":"Create a key from a wrapped key, inside the device","device":"target","effect":"create","pointOfNoReturn":false,"establishes":"copy","differs":["extractable"]},{"id":"each_6","do":"verify.same-key","summary":"Compare two keys. Neither key leaves its device","device":"keyferry","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"certificates","do":"source.export-certificates","summary":"Read the certificates that have the id of a key","device":"source","effect":"read","pointOfNoReturn":false,"establishes":null},{"id":"each_8","do":"target.import-certificates","summary":"Create the certificates of a key that the device does not have yet","device":"target","effect":"create","pointOfNoReturn":false,"establishes":null}],"after-each":[],"finally":[{"id":"finally_1","do":"source.delete-key","summary":"Destroy a key on the device","device":"source","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"key of step wrapper","deletes":"temporary"},{"id":"finally_2","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"private key of step pair","deletes":"temporary"},{"id":"finally_3","do":"target.delete-key","summary":"Destroy a key on the device","device":"target","effect":"destroy","pointOfNoReturn":true,"establishes":null,"object":"public key of step pair","deletes":"temporary"}]},"blocks":[],"warnings":["the list names 1 of the 3 keys on source","the estimate of 1.1 s is based on a guess of 2000 keys per second for source, which is simulated, and includes 1 s to generate RSA key pairs"],"differences":[{"object":"key","attribute":"extractable","from":"true","reason":"Nobody can ever export the copy; to keep the value of the source, use -i extractable=true","count":1},{"object":"key","attribute":"local","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"always-sensitive","from":"true","reason":"The new device records that it has not generated the key itself","count":1},{"object":"key","attribute":"key-gen-mechanism","from":"set","reason":"The new device records that it has not generated the key itself","count":1}],"effects":[{"fate":"created","device":"target","what":"secret key","name":"payments-0001","count":1,"isOfItems":true},{"fate":"temporary","device":"target","what":"private wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"public wrapping key","name":"transit_wrap","count":1,"isOfItems":false},{"fate":"temporary","device":"source","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false},{"fate":"temporary","device":"target","what":"throw-away key","name":"keyferry-canary","count":1,"isOfItems":false}],"keyList":"the keys that the migration has chosen","mechanisms":{"rsa-oaep-sha256":1},"canaryMechanisms":{"aes":"rsa-oaep-sha256"},"items":"94d7b95143308869af1fd42bc3a70866ead1fc7185e86c173a4a0ef89ec67930"},"digest":"3748bee96fad992305846f52dc393107d9dbb1ed318c7fd32b92f22f7c9e9edd","typedInputs":[],"skipsBlocked":true,"stateDirectory":"/srv/samples/postgres/.keyferry"},"version":"0.5.0"}	906e8a82-1087-430e-a544-25534b9c3b34	0
20270102-042849-1f3cb9	2	1798864129603	\\xd2d5529aae43bec6e2e82ab1664ac03aed06539b48600b744873fb3766db9022	{"kind":"check","name":"journal-items","result":"passed","detail":{"items":1,"sha256":"33e4e47d6c6c8654c1a16a314de55513c9c325dcf2b18d8c6539d6c3d4fd934c"}}	906e8a82-1087-430e-a544-25534b9c3b34	0
20270102-042849-1f3cb9	3	1798864129694	\\x9e76afca04883166366c0724d97224d39511b4ae573d1037a16e18623881dded	{"kind":"owner","event":"started","pid":32341,"host":"vm","operator":"root","version":"0.5.0","clockAheadMs":0,"devices":[{"role":"source","manufacturer":"keyferry simulator","model":"generic","firmware":"1.0"},{"role":"target","manufacturer":"keyferry simulator","model":"generic","firmware":"1.0"},{"role":"verify","manufacturer":"","model":"","firmware":""},{"role":"file","manufacturer":"","model":"","firmware":""}],"devicesFile":"../devices.yaml"}	906e8a82-1087-430e-a544-25534b9c3b34	3
20270102-042849-1f3cb9	4	1798864129720	\\xb261198286eb791b7a694a14bce3ec676300b8b3d4b1defe798496f09e45d659	{"kind":"phase","generation":1,"from":"planned","to":"preparing","reason":null}	906e8a82-1087-430e-a544-25534b9c3b34	4
20270102-042849-1f3cb9	5	1798864129754	\\x92391529f136bf7caafd38e7f68804ac216883706e460904cfc749dfe6958849	{"kind":"intent","call":{"generation":1,"scope":"prepare","item":null,"step":"pair","attempt":1},"action":"generate-rsa-key-pair","device":"target","expectation":{"kind":"marker","id":"a9d675d858f8dcab3fb59b27be86b001"}}	906e8a82-1087-430e-a544-25534b9c3b34	5
20270102-042849-1f3cb9	6	1798864131391	\\xdbbb285ee1da607ad4262723af7565d1cafee0f3f1652b353e9b6879ca2d97fc	{"kind":"outcome","call":{"generation":1,"scope":"prepare","item":null,"step":"pair","attempt":1},"result":"applied","settled":true,"outputs":{"public_key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"public","type":"rsa","id":"a9d675d858f8dcab3fb59b27be86b001","label":"7472616e7369745f77726170","fingerprint":null}},"private_key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"private","type":"rsa","id":"a9d675d858f8dcab3fb59b27be86b001","label":"7472616e7369745f77726170","fingerprint":null}},"spki_sha256":"2623861716c820f6809e08984dfb26a18304bd2a4631ce01926554f65a1ee1ae","is_marked":true},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	6
20270102-042849-1f3cb9	7	1798864131392	\\xd7662a99e1dab6ee9a66bcfcb477d2ea8c07c1e8574062b83192473821910c95	{"kind":"intent","call":{"generation":1,"scope":"prepare","item":null,"step":"wrapper","attempt":1},"action":"import-public-key","device":"source","expectation":{"kind":"marker","id":"a9d675d858f85c97909ff414031f8a33"}}	906e8a82-1087-430e-a544-25534b9c3b34	7
20270102-042849-1f3cb9	8	1798864131408	\\x69152691da4c809ea3a101aa3d0ee51b642433811208b23d53ee068859be2c61	{"kind":"outcome","call":{"generation":1,"scope":"prepare","item":null,"step":"wrapper","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"source","locator":{"serial":"SIM0389e613ff38","class":"public","type":"rsa","id":"a9d675d858f85c97909ff414031f8a33","label":"7472616e7369745f77726170","fingerprint":null}},"spki_sha256":"2623861716c820f6809e08984dfb26a18304bd2a4631ce01926554f65a1ee1ae"},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	8
20270102-042849-1f3cb9	9	1798864131409	\\xb5372ca09fc5f53d6b1542b47eae38493afb2049b97a8bd44b4133831f24e883	{"kind":"phase","generation":1,"from":"preparing","to":"proving","reason":null}	906e8a82-1087-430e-a544-25534b9c3b34	9
20270102-042849-1f3cb9	10	1798864131423	\\xb2ca54576692936508120ab8a7ade29888941c55172ae99a9e0b4f1206fff5bb	{"kind":"check","name":"wrapping-key wrapped → copy","result":"passed","detail":{"spkiSha256":"2623861716c820f6809e08984dfb26a18304bd2a4631ce01926554f65a1ee1ae"}}	906e8a82-1087-430e-a544-25534b9c3b34	10
20270102-042849-1f3cb9	11	1798864131430	\\x7168a18672cf2648f924eea0cd845095e51641959c24fc12c6637c98d725f744	{"kind":"intent","call":{"generation":1,"scope":"canary","item":-1,"step":"canary_1","attempt":1},"action":"generate-key","device":"source","expectation":{"kind":"marker","id":"a9d675d858f8ca70f2d1b88c9ad9c797"}}	906e8a82-1087-430e-a544-25534b9c3b34	11
20270102-042849-1f3cb9	12	1798864131446	\\x1f9cc1499716007204f3da60c3d2bdfab3816206087df9ebc0a19e0a1577c035	{"kind":"outcome","call":{"generation":1,"scope":"canary","item":-1,"step":"canary_1","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"source","locator":{"serial":"SIM0389e613ff38","class":"secret","type":"aes","id":"a9d675d858f8ca70f2d1b88c9ad9c797","label":"6b657966657272792d63616e617279","fingerprint":null}}},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	12
20270102-042849-1f3cb9	13	1798864131452	\\xa20d94cd15b843f87d816aa8fbf504f80cd84344bc6ae7760d487e4a34597dc0	{"kind":"intent","call":{"generation":1,"scope":"each","item":-1,"step":"copy","attempt":1},"action":"unwrap-key","device":"target","expectation":{"kind":"count","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"a9d675d858f8ca70f2d1b88c9ad9c797","label":"6b657966657272792d63616e617279","fingerprint":{"method":"encrypt-ecb","value":"0f4e3091ae17e8dba8fb0717324a0dd9b25c0371d2096ece9c24843a0c4d3e93"}},"named":0,"same":0}}	906e8a82-1087-430e-a544-25534b9c3b34	13
20270102-042849-1f3cb9	14	1798864131472	\\xc1634023f6a3cb4689623086ba73d0c9408f98d8a9d55d4219a9c46206ed0343	{"kind":"outcome","call":{"generation":1,"scope":"each","item":-1,"step":"copy","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"a9d675d858f8ca70f2d1b88c9ad9c797","label":"6b657966657272792d63616e617279","fingerprint":null}}},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	14
20270102-042849-1f3cb9	15	1798864131474	\\x25d5f88f9fbc3a78c89bc77a12ff033a9b598e3b0973a8b6f1c9b229b34aadf9	{"kind":"intent","call":{"generation":1,"scope":"undo","item":-1,"step":"copy.key","attempt":1},"action":"delete-key","device":"target","expectation":null}	906e8a82-1087-430e-a544-25534b9c3b34	15
20270102-042849-1f3cb9	16	1798864131488	\\x28aff7e55a191a099baa5d1771fa74208f4b7bdc01683aa02afbc4c6af0fb605	{"kind":"outcome","call":{"generation":1,"scope":"undo","item":-1,"step":"copy.key","attempt":1},"result":"applied","settled":true,"outputs":null,"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	16
20270102-042849-1f3cb9	17	1798864131488	\\xe2a85d2c4a0856e76ca1730e489d3c6641b56ee7261b36fc298ac47c235f3ba0	{"kind":"intent","call":{"generation":1,"scope":"undo","item":-1,"step":"canary_1.key","attempt":1},"action":"delete-key","device":"source","expectation":null}	906e8a82-1087-430e-a544-25534b9c3b34	17
20270102-042849-1f3cb9	18	1798864131503	\\x974ada22503f4f57ebcd7c858ab6e5f649e1b9dfee952416b9a886002af6611a	{"kind":"outcome","call":{"generation":1,"scope":"undo","item":-1,"step":"canary_1.key","attempt":1},"result":"applied","settled":true,"outputs":null,"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	18
20270102-042849-1f3cb9	19	1798864131504	\\x000426d9420984ff0a082720625daaf07fca82ac4beda08e3536de96eb7ab013	{"kind":"check","name":"canary","result":"passed","detail":{"generation":1,"verification":{"method":"encrypt-ecb","strength":"strong","result":"same"}}}	906e8a82-1087-430e-a544-25534b9c3b34	19
20270102-042849-1f3cb9	20	1798864131513	\\xf430a89a3de9531ee146d0270ce4fe0c7b7331a0879f5a5a1f5b53bb50e406dd	{"kind":"phase","generation":1,"from":"proving","to":"moving","reason":null}	906e8a82-1087-430e-a544-25534b9c3b34	20
20270102-042849-1f3cb9	21	1798864131545	\\x8dee82d16c8b58e6886cb98adbfa0f77ac89aba9631b55634ecf56302415de89	{"kind":"intent","call":{"generation":1,"scope":"each","item":0,"step":"copy","attempt":1},"action":"unwrap-key","device":"target","expectation":{"kind":"count","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"5c2ef94938152c6eeb1ca1412c882869","label":"7061796d656e74732d30303031","fingerprint":{"method":"encrypt-ecb","value":"fa0643c1ae10ab4be9c5a561504990bd3102116d12965e4c55478daab23df326"}},"named":0,"same":0}}	906e8a82-1087-430e-a544-25534b9c3b34	21
20270102-042849-1f3cb9	22	1798864131557	\\x444297227c14d413ee5d954fdbfd2625209db3ec3430f60ca81d64b2a20e1106	{"kind":"outcome","call":{"generation":1,"scope":"each","item":0,"step":"copy","attempt":1},"result":"applied","settled":true,"outputs":{"key":{"kind":"key","device":"target","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"5c2ef94938152c6eeb1ca1412c882869","label":"7061796d656e74732d30303031","fingerprint":{"method":"encrypt-ecb","value":"fa0643c1ae10ab4be9c5a561504990bd3102116d12965e4c55478daab23df326"}}}},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	22
20270102-042849-1f3cb9	23	1798864131558	\\x0b1739e872304aa34528b2a40ee88c2745b3ba504407ea0385881d8545a0e1f0	{"kind":"item","item":0,"state":"migrated","reason":null,"target":{"device":"target","locator":{"serial":"SIMcc890173ec41","class":"secret","type":"aes","id":"5c2ef94938152c6eeb1ca1412c882869","label":"7061796d656e74732d30303031","fingerprint":{"method":"encrypt-ecb","value":"fa0643c1ae10ab4be9c5a561504990bd3102116d12965e4c55478daab23df326"}},"kcv":"f9cc22"},"verification":{"method":"encrypt-ecb","strength":"strong","result":"same"},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	23
20270102-042849-1f3cb9	24	1798864131619	\\x2a26d6a35b36d86df49a1b4d327ab301c2a1a17c68b0d4ccfc1f0c7ba9320f8b	{"kind":"phase","generation":1,"from":"moving","to":"finishing","reason":null,"ending":{"state":"done","error":null}}	906e8a82-1087-430e-a544-25534b9c3b34	24
20270102-042849-1f3cb9	25	1798864131642	\\xa874f082fce9b0893b964a12007041fe7bb491699a8404ae4414edff73c553b3	{"kind":"intent","call":{"generation":1,"scope":"finally","item":null,"step":"finally_1","attempt":1},"action":"delete-key","device":"source","expectation":null}	906e8a82-1087-430e-a544-25534b9c3b34	25
20270102-042849-1f3cb9	26	1798864131647	\\x1867fe169e7c2d7d3ae21765b3ed64f366bf6d0809caa47f474ce83d03f22a57	{"kind":"outcome","call":{"generation":1,"scope":"finally","item":null,"step":"finally_1","attempt":1},"result":"applied","settled":true,"outputs":{},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	26
20270102-042849-1f3cb9	27	1798864131648	\\xf6d210402e147bf410e16fc450e778bef65f49d9dc60d27dee1d0aa5a7191007	{"kind":"intent","call":{"generation":1,"scope":"finally","item":null,"step":"finally_2","attempt":1},"action":"delete-key","device":"target","expectation":null}	906e8a82-1087-430e-a544-25534b9c3b34	27
20270102-042849-1f3cb9	28	1798864131658	\\x3db96d68f26aad4353bcedb55db69162f741adbfebbdac3452177e92824231fd	{"kind":"outcome","call":{"generation":1,"scope":"finally","item":null,"step":"finally_2","attempt":1},"result":"applied","settled":true,"outputs":{},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	28
20270102-042849-1f3cb9	29	1798864131658	\\x38fa31ee2ec26b52d8b81c09de393f7d52884ca74d213dfd031cb0b6353e2866	{"kind":"intent","call":{"generation":1,"scope":"finally","item":null,"step":"finally_3","attempt":1},"action":"delete-key","device":"target","expectation":null}	906e8a82-1087-430e-a544-25534b9c3b34	29
20270102-042849-1f3cb9	30	1798864131669	\\xd0f8d9d82536ad7f1f70247251f44548471eabf2b2f8bbd4a7ccb1da6f504d05	{"kind":"outcome","call":{"generation":1,"scope":"finally","item":null,"step":"finally_3","attempt":1},"result":"applied","settled":true,"outputs":{},"error":null}	906e8a82-1087-430e-a544-25534b9c3b34	30
20270102-042849-1f3cb9	32	1798864131698	\\x00112cf23a38e639330c25812ffc594fe5eeca2422dd4dad3442e7f4d0e4aaa2	{"kind":"owner","event":"stopped","pid":32341,"host":"vm"}	906e8a82-1087-430e-a544-25534b9c3b34	32
\.


--
-- Data for Name: holders; Type: TABLE DATA; Schema: keyferry; Owner: keyferry
--

COPY keyferry.holders (run, id, name, is_owner, until, lease, is_doubted) FROM stdin;
\.


--
-- Data for Name: items; Type: TABLE DATA; Schema: keyferry; Owner: keyferry
--

COPY keyferry.items (run, idx, line) FROM stdin;
20270102-042842-303160	0	{"index":0,"key":"04c976ffa77ad6a6","label":"orders-0001","action":"move","reason":null,"notes":[],"source":{"kind":"key","record":{"locator":{"serial":"SIM0389e613ff38","class":"secret","type":"aes","id":"656ddfa99c4f3ee8df2effd15cf53fa6","label":"6f72646572732d30303031","fingerprint":{"method":"encrypt-ecb","value":"8da7bc63960fde78f56458f9ae34f8aca0a76122f6acdb6eeebfa5a421f603f4"}},"handle":"","label":"orders-0001","labelIsHex":false,"id":"656ddfa99c4f3ee8df2effd15cf53fa6","class":"secret","type":"aes","bits":256,"kcv":"92eff5","attributes":{"token":true,"private":true,"sensitive":true,"extractable":true,"alwaysSensitive":true,"neverExtractable":false,"local":true,"modifiable":true,"copyable":true,"destroyable":true,"encrypt":true,"decrypt":true,"sign":true,"verify":true,"wrap":true,"unwrap":true,"derive":false,"trusted":false,"wrapWithTrusted":false},"exportable":true,"reason":null,"traits":{"key-gen-mechanism":"8010000000000000"}},"mechanism":"rsa-oaep-sha256"},"effects":[{"kind":0}]}
20270102-042849-1f3cb9	0	{"index":0,"key":"900ad166b7f69e6d","label":"payments-0001","action":"move","reason":null,"notes":[],"source":{"kind":"key","record":{"locator":{"serial":"SIM0389e613ff38","class":"secret","type":"aes","id":"5c2ef94938152c6eeb1ca1412c882869","label":"7061796d656e74732d30303031","fingerprint":{"method":"encrypt-ecb","value":"fa0643c1ae10ab4be9c5a561504990bd3102116d12965e4c55478daab23df326"}},"handle":"","label":"payments-0001","labelIsHex":false,"id":"5c2ef94938152c6eeb1ca1412c882869","class":"secret","type":"aes","bits":256,"kcv":"f9cc22","attributes":{"token":true,"private":true,"sensitive":true,"extractable":true,"alwaysSensitive":true,"neverExtractable":false,"local":true,"modifiable":true,"copyable":true,"destroyable":true,"encrypt":true,"decrypt":true,"sign":true,"verify":true,"wrap":true,"unwrap":true,"derive":false,"trusted":false,"wrapWithTrusted":false},"exportable":true,"reason":null,"traits":{"key-gen-mechanism":"8010000000000000"}},"mechanism":"rsa-oaep-sha256"},"effects":[{"kind":0}]}
\.


--
-- Data for Name: messages; Type: TABLE DATA; Schema: keyferry; Owner: keyferry
--

COPY keyferry.messages (id, run, message) FROM stdin;
\.


--
-- Data for Name: ranges; Type: TABLE DATA; Schema: keyferry; Owner: keyferry
--

COPY keyferry.ranges (run, first, last, holder) FROM stdin;
\.


--
-- Data for Name: runs; Type: TABLE DATA; Schema: keyferry; Owner: keyferry
--

COPY keyferry.runs (run, last_seq, items, next_item, targets) FROM stdin;
20270102-042842-303160	32	1	\N	{SIMcc890173ec41}
20270102-042849-1f3cb9	32	1	\N	{SIMcc890173ec41}
\.


--
-- Data for Name: version; Type: TABLE DATA; Schema: keyferry; Owner: keyferry
--

COPY keyferry.version (version) FROM stdin;
2
\.


--
-- Name: messages_id_seq; Type: SEQUENCE SET; Schema: keyferry; Owner: keyferry
--

SELECT pg_catalog.setval('keyferry.messages_id_seq', 1, false);


--
-- Name: entries entries_pkey; Type: CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.entries
    ADD CONSTRAINT entries_pkey PRIMARY KEY (run, seq);


--
-- Name: holders holders_pkey; Type: CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.holders
    ADD CONSTRAINT holders_pkey PRIMARY KEY (run, id);


--
-- Name: items items_pkey; Type: CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.items
    ADD CONSTRAINT items_pkey PRIMARY KEY (run, idx);


--
-- Name: messages messages_pkey; Type: CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.messages
    ADD CONSTRAINT messages_pkey PRIMARY KEY (id);


--
-- Name: ranges ranges_pkey; Type: CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.ranges
    ADD CONSTRAINT ranges_pkey PRIMARY KEY (run, first);


--
-- Name: runs runs_pkey; Type: CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.runs
    ADD CONSTRAINT runs_pkey PRIMARY KEY (run);


--
-- Name: entries entries_run_fkey; Type: FK CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.entries
    ADD CONSTRAINT entries_run_fkey FOREIGN KEY (run) REFERENCES keyferry.runs(run) ON DELETE CASCADE;


--
-- Name: holders holders_run_fkey; Type: FK CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.holders
    ADD CONSTRAINT holders_run_fkey FOREIGN KEY (run) REFERENCES keyferry.runs(run) ON DELETE CASCADE;


--
-- Name: items items_run_fkey; Type: FK CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.items
    ADD CONSTRAINT items_run_fkey FOREIGN KEY (run) REFERENCES keyferry.runs(run) ON DELETE CASCADE;


--
-- Name: messages messages_run_fkey; Type: FK CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.messages
    ADD CONSTRAINT messages_run_fkey FOREIGN KEY (run) REFERENCES keyferry.runs(run) ON DELETE CASCADE;


--
-- Name: ranges ranges_run_fkey; Type: FK CONSTRAINT; Schema: keyferry; Owner: keyferry
--

ALTER TABLE ONLY keyferry.ranges
    ADD CONSTRAINT ranges_run_fkey FOREIGN KEY (run) REFERENCES keyferry.runs(run) ON DELETE CASCADE;


--
-- PostgreSQL database dump complete
--


