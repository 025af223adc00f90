//! Error codes: one table, from which the enum, the explanations and `docs/reference/errors.md` are
//! generated.
//!
//! A code never changes its meaning, so that scripts can rely on it. To add a code, add an entry to
//! the table with the next number of its area. To remove a code, move its text to [`RETIRED`]:
//! numbers are never reused.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Declares the codes: the enum and everything that is known about each of them.
macro_rules! error_codes {
    ($($variant:ident $text:literal {
        title: $title:literal,
        cause: $cause:literal,
        remedy: $remedy:literal $(,)?
    })*) => {
        /// The stable code of a kind of problem, such as `SDTD-LOCK-01`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ErrorCode {
            $(#[doc = $title] $variant,)*
        }

        impl ErrorCode {
            /// All codes, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the code's stable text, title, cause and remedy.
            #[must_use]
            pub const fn explanation(self) -> ErrorExplanation {
                match self {
                    $(Self::$variant => ErrorExplanation {
                        text: $text,
                        title: $title,
                        cause: $cause,
                        remedy: $remedy,
                    },)*
                }
            }
        }
    };
}

/// The stable text of an [`ErrorCode`], with its title, cause and remedy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct ErrorExplanation {
    /// The stable text, such as `SDTD-LOCK-01`.
    #[serde(rename = "code")]
    pub text: &'static str,
    /// The problem in one line.
    pub title: &'static str,
    /// Why the problem occurs.
    pub cause: &'static str,
    /// How to fix the problem.
    pub remedy: &'static str,
}

/// The areas of the codes in the order of the reference, each with its title.
pub const AREAS: &[(&str, &str)] = &[
    ("USAGE", "Command line"),
    ("INVENTORY", "Inventory"),
    ("MACHINE", "The machine that runs sdtd"),
    ("CATALOG", "Service catalog"),
    ("SSH", "Connections to hosts"),
    ("HOST", "Hosts"),
    ("CHECK", "Preflight checks of hosts"),
    ("OWNER", "Things that belong to others"),
    ("LOCK", "Cluster lock"),
    ("PLAN", "Planning"),
    ("DATA", "Data of instances"),
    ("REPLACE", "Host replacement"),
    ("VERSION", "Versions"),
    ("MIGRATION", "Migrations of settings"),
    ("ROLLBACK", "Rollback"),
    ("PACKAGE", "Packages"),
    ("RUN", "Applying a plan"),
    ("QUORUM", "Quorums and rolling gates"),
    ("OUTAGE", "Outages during a run"),
    ("VERIFY", "Verification"),
    ("SERVICE", "Requests to services"),
    ("TOPIC", "Topics"),
    ("GROUP", "Consumer groups"),
    ("BENCH", "Benchmarks"),
    ("WATCH", "Dashboard and alerts"),
    ("JOB", "Jobs"),
    ("CONNECTOR", "Connectors"),
    ("BACKUP", "Backup and restore"),
    ("SECURITY", "Security"),
    ("MOVE", "Data that moves between instances"),
    ("DRILL", "Fault drills"),
];

/// The error codes that were removed, as text.
pub const RETIRED: &[&str] = &[];

error_codes! {
    InvalidArgument "SDTD-USAGE-01" {
        title: "An argument is missing or can't be used",
        cause: "The command line, or an answer to a question, does not say what to do, names something that does not exist, or contradicts itself.",
        remedy: "Correct the argument that the message names. `sdtd COMMAND --help` lists them all.",
    }
    UnknownHost "SDTD-USAGE-02" {
        title: "The inventory has no such host",
        cause: "A host was named that is not listed below `hosts:`. Hosts are known by their names in the inventory, not by their addresses.",
        remedy: "Use a name from `hosts:`, or add the host to the inventory first.",
    }
    UnknownInstance "SDTD-USAGE-03" {
        title: "The cluster has no such service, role or instance",
        cause: "What was named matches nothing that the inventory places on hosts.",
        remedy: "Name a service (`SERVICE`), a role (`SERVICE.ROLE`), an instance (`SERVICE.ROLE@HOST`) or a host, as `sdtd status` shows them.",
    }
    NotConfirmed "SDTD-USAGE-04" {
        title: "The change was not confirmed",
        cause: "The command asks before it changes something, or before an inventory may run a program on this machine or use your files and variables. There is no terminal to ask on, or the answer was another one.",
        remedy: "Run it on a terminal, or add `--yes` to answer all questions with yes, which also trusts the inventory. `sdtd status --yes` trusts it and changes no host.",
    }
    NoServiceForCommand "SDTD-USAGE-05" {
        title: "No service of the cluster supports this command",
        cause: "The command needs a service with a certain ability, such as keeping topics, and the inventory has none.",
        remedy: "Add such a service to the inventory, or name another inventory.",
    }

    InventoryUnreadable "SDTD-INVENTORY-01" {
        title: "The inventory can't be read",
        cause: "No inventory was named and there is no `inventory.yaml` in this folder, or the file is missing, not readable, or not UTF-8 text.",
        remedy: "Name the file: `sdtd deploy FILE`. `sdtd init` writes a first one.",
    }
    InventoryInvalid "SDTD-INVENTORY-02" {
        title: "The inventory has mistakes",
        cause: "At least one entry of the inventory can't be used. Each mistake is shown at its place in the file, with a code of its own.",
        remedy: "Correct all mistakes that are shown; nothing is done before.",
    }
    InvalidYaml "SDTD-INVENTORY-03" {
        title: "The inventory is not valid YAML",
        cause: "The file breaks the rules of YAML, or uses a part of YAML that has no meaning here, such as tags or a second document.",
        remedy: "Correct the line that is shown. Most often the indentation, a colon or a quote is wrong.",
    }
    InvalidVariable "SDTD-INVENTORY-04" {
        title: "A variable in the inventory has no value",
        cause: "The inventory uses `${NAME}`, and the environment has no such variable, or the expression is incomplete.",
        remedy: "Set the variable, or write a default: `${NAME:-default}`. A plain `${` is written `$${`.",
    }
    UnknownKey "SDTD-INVENTORY-05" {
        title: "The inventory has an unknown key",
        cause: "The key does not exist at this place. It is misspelled, or belongs to another level.",
        remedy: "Correct or remove it. `docs/reference/inventory.md` lists all keys.",
    }
    KeyWithoutEffect "SDTD-INVENTORY-06" {
        title: "A key of the inventory has no effect",
        cause: "The key exists, but other entries leave nothing that it could apply to, such as `ssh` in a cluster of local hosts.",
        remedy: "Remove the key, or add what it needs.",
    }
    MissingKey "SDTD-INVENTORY-07" {
        title: "The inventory lacks a required entry",
        cause: "A key, a value, a host or a service that others need is not in the inventory.",
        remedy: "Add the entry that the message names.",
    }
    InvalidValue "SDTD-INVENTORY-08" {
        title: "A value of the inventory can't be used",
        cause: "The value has the wrong type, is out of range, or is not one of those that are allowed.",
        remedy: "Write a value as the help of the message describes it.",
    }
    DuplicateEntry "SDTD-INVENTORY-09" {
        title: "Two entries of the inventory collide",
        cause: "The same thing is given twice: a key, an address, a port on one host, a data folder or a unit.",
        remedy: "Keep one of the two, or give each its own.",
    }
    UnknownReference "SDTD-INVENTORY-10" {
        title: "The inventory refers to something that does not exist",
        cause: "An entry names a host, a service or a file that is not defined.",
        remedy: "Correct the name, or define what it refers to.",
    }
    InvalidHostConnection "SDTD-INVENTORY-11" {
        title: "A host can't be reached as the inventory says",
        cause: "An address is not valid, or the hosts could not reach each other: local hosts beside remote ones, or a loopback address.",
        remedy: "Write the name or the IP address by which all hosts reach this one.",
    }
    InvalidMemberCount "SDTD-INVENTORY-12" {
        title: "A role can't have this number of members",
        cause: "There are fewer hosts than members, or the role needs another number, such as an odd one for a quorum.",
        remedy: "Write a number that the message allows, or add hosts.",
    }
    InvalidVersion "SDTD-INVENTORY-13" {
        title: "A version can't be used",
        cause: "The catalog does not have this version, or another service of the inventory needs a newer one.",
        remedy: "Write one of the versions that the message lists.",
    }
    HeapTooLarge "SDTD-INVENTORY-14" {
        title: "The heaps do not fit into a host's memory",
        cause: "The heaps in the inventory, and what processes need besides, exceed the memory that the inventory gives for the host.",
        remedy: "Write smaller values for `heap:`, place less on the host, or correct its `memory:`.",
    }
    ReservedKey "SDTD-INVENTORY-15" {
        title: "sdtd sets this key itself",
        cause: "The key below `config:` follows from other entries of the inventory, so that a value of your own would contradict them.",
        remedy: "Remove the key, and change the entry that the message names instead.",
    }
    SettingsConflict "SDTD-INVENTORY-16" {
        title: "Settings do not go together",
        cause: "The service would not start with this combination of settings, would not work, or would be unsafe. The rule is in the service's descriptor.",
        remedy: "Change one of the settings as the message says.",
    }
    InventoryNotEditable "SDTD-INVENTORY-17" {
        title: "sdtd can't make this change in the inventory",
        cause: "A list of hosts would have to change, and sdtd does not choose them. Or the value comes from a variable, an alias or a merged map, so that a change could affect other entries.",
        remedy: "Change the inventory by hand, then run `sdtd deploy`.",
    }
    InventoryExists "SDTD-INVENTORY-18" {
        title: "The inventory file exists already",
        cause: "`sdtd init` does not overwrite a file without being asked to.",
        remedy: "Name another file, or add `--force`. With `--example`, rename the folder, or go to another one.",
    }

    LocalFileFailed "SDTD-MACHINE-01" {
        title: "A file or folder of this machine can't be used",
        cause: "sdtd could not read or write a file or folder of the machine that it runs on. The message has the system's reason.",
        remedy: "Check that the path exists, its permissions, and the free space of its disk.",
    }
    OutputFailed "SDTD-MACHINE-02" {
        title: "Output can't be written",
        cause: "Standard output, or the run's log, can't be written any more, most often because a disk is full. The run itself continues.",
        remedy: "Make room, or write to another place.",
    }
    LocalProgramFailed "SDTD-MACHINE-03" {
        title: "A program on this machine is missing or failed",
        cause: "sdtd needs another program for this, or a second run of itself, and that could not be started or ended with an error.",
        remedy: "Install the program that the message names, or see what it printed.",
    }
    InternalError "SDTD-MACHINE-04" {
        title: "sdtd has a defect",
        cause: "Something happened that should not be possible.",
        remedy: "Run the same command again. If that does not help, report it with the file that `sdtd support` writes.",
    }

    CatalogInvalid "SDTD-CATALOG-01" {
        title: "A service of the catalog can't be used",
        cause: "A descriptor, a template or a lock file of a service is wrong. With `--templates` it may be one of yours.",
        remedy: "Correct the file at the line that the message names. `docs/reference/catalog.md` describes the format.",
    }
    DescriptorKeyInvalid "SDTD-CATALOG-02" {
        title: "A key or value of `service.yaml` is wrong",
        cause: "The key is unknown or missing, or its value is not allowed there.",
        remedy: "Correct it as the message says. `docs/reference/catalog.md` lists all keys.",
    }
    DescriptorNameUnknown "SDTD-CATALOG-03" {
        title: "`service.yaml` names something that does not exist",
        cause: "There is no port, role, setting, version, service or file of this name.",
        remedy: "Correct the name, or add what it names.",
    }
    TemplateInvalid "SDTD-CATALOG-04" {
        title: "A template is wrong",
        cause: "It has a mistake in its syntax, or uses a value or filter that does not exist.",
        remedy: "Correct the line. `docs/reference/templates.md` lists all values and filters.",
    }
    ScriptInvalid "SDTD-CATALOG-05" {
        title: "A hook or shell script is wrong",
        cause: "The shell can't parse it, it lacks its `#!` line, it reads a variable that hooks don't get, or ShellCheck warns of it.",
        remedy: "Correct the line. `docs/reference/templates.md` lists the variables of hooks.",
    }
    ServiceFileUnused "SDTD-CATALOG-06" {
        title: "A file in a service's folder is not used",
        cause: "Neither `service.yaml` nor a template or hook names it.",
        remedy: "Name it in `service.yaml`, or delete it.",
    }
    ServiceCaseFailed "SDTD-CATALOG-07" {
        title: "A test case of a service is missing or fails",
        cause: "No file in `cases/` has one of the roles, a case can't be planned, or a file lacks a line that the case expects.",
        remedy: "Add or correct the case, or correct the template. `docs/extend/test-your-service.md` describes cases.",
    }
    SecretExposed "SDTD-CATALOG-08" {
        title: "All users of a host could read a secret",
        cause: "A service writes a secret into a file that everybody may read, or into its command line or environment.",
        remedy: "Write it into a file with the mode 0600.",
    }

    HostUnreachable "SDTD-SSH-01" {
        title: "A host can't be reached",
        cause: "The host is off, has another address, or a network or firewall is in the way.",
        remedy: "Check that the host is on and that `ssh` reaches it by the name in the inventory.",
    }
    HostKeyUnknown "SDTD-SSH-02" {
        title: "The SSH key of a host is not known",
        cause: "This machine connects to the host for the first time, so it can't tell whether it is the right one.",
        remedy: "Compare the fingerprint and log in once with `ssh`, or accept all new keys with `--accept-new`.",
    }
    HostKeyChanged "SDTD-SSH-03" {
        title: "The SSH key of a host has changed",
        cause: "The host was reinstalled, or another machine answers at its address.",
        remedy: "If you reinstalled the host, remove the old key with `ssh-keygen -R ADDRESS`. Otherwise find out who answers.",
    }
    LoginRefused "SDTD-SSH-04" {
        title: "A host refused the login",
        cause: "The user or the key is not the one that the host accepts.",
        remedy: "Write `ssh: { user: …, key: … }` in the inventory, or copy your key with `ssh-copy-id`.",
    }
    ConnectionLost "SDTD-SSH-05" {
        title: "The connection to a host was lost",
        cause: "The connection broke, or the host did not answer in time.",
        remedy: "Run the same command again: it continues where it stopped.",
    }
    SshMissing "SDTD-SSH-06" {
        title: "This machine has no `ssh`",
        cause: "sdtd reaches hosts with OpenSSH's client, which is not in the `PATH`.",
        remedy: "Install it with the command in the message, such as `sudo apt-get install openssh-client`.",
    }

    SudoDenied "SDTD-HOST-01" {
        title: "The login user may not use sudo",
        cause: "sdtd needs root rights on the hosts, and sudo refused them or is not installed.",
        remedy: "As root, install sudo and add the user to the group `sudo`. Or log in as another user, with `ssh: { user: … }`.",
    }
    HostStorageFailed "SDTD-HOST-02" {
        title: "A host can't store data",
        cause: "A disk of the host is full, read-only or broken.",
        remedy: "Make room (`df -h` shows the full disk) or repair the disk, then run the same command again.",
    }
    HostFactsUnusable "SDTD-HOST-03" {
        title: "A host's answer can't be used",
        cause: "The answer was cut off or mixed with other output, or the architecture is not supported.",
        remedy: "Make sure that the login shell prints nothing by itself, and run the same command again.",
    }
    HostRecordFormat "SDTD-HOST-04" {
        title: "A host was deployed by another version of sdtd",
        cause: "The record on the host has a format that this version does not know: a newer sdtd wrote it, or a build from before 1.0.0.",
        remedy: "Use the version of sdtd that deployed the cluster.",
    }
    HostCommandFailed "SDTD-HOST-05" {
        title: "A command failed on a host",
        cause: "The command that you gave to `sdtd exec` or `sdtd maintain` ended with an error or took too long.",
        remedy: "See what it printed, and run it again once the cause is gone.",
    }
    HostNotBack "SDTD-HOST-06" {
        title: "A host did not come back after maintenance",
        cause: "The host rebooted or lost its connection during `sdtd maintain`, and did not answer in time.",
        remedy: "Bring it up, then run the same command again: its services are started first.",
    }
    SudoNeedsPassword "SDTD-HOST-07" {
        title: "sudo needs a password",
        cause: "sudo on a host asks for the password of the login user. sdtd asks for it only at a terminal, when a command begins.",
        remedy: "Store it with `sdtd secret --store-sudo-password`, set `SDTD_SUDO_PASSWORD`, or let `sdtd check --apply` allow sudo without a password.",
    }
    SudoPasswordWrong "SDTD-HOST-08" {
        title: "sudo did not accept the password",
        cause: "The password is wrong for this host, or the account is locked after failed attempts. sdtd tries a password only once on a host, and on no other host until one has accepted it.",
        remedy: "Store the right one with `sdtd secret --store-sudo-password`, or correct `SDTD_SUDO_PASSWORD`. As root, `faillock --user NAME --reset` unlocks an account.",
    }
    BoardUnhealthy "SDTD-HOST-09" {
        title: "a board shows signs of trouble",
        cause: "Its kernel reports too little power, heat, throttling, errors of the disk, a root file system that is read-only, or a clock that is not synchronized.",
        remedy: "Do what the message says. A card with errors will get worse: make a backup, put in a new one, and run `sdtd replace HOST`.",
    }
    FileDamaged "SDTD-HOST-10" {
        title: "A file of sdtd on a host is damaged",
        cause: "A record, ledger, secret, key, unit or configuration file is empty, cut off, full of zero bytes, too large or invalid. A failing card does that, or one that confirms writes before it has made them.",
        remedy: "Run `sdtd deploy`: it writes the file again. If no host has an intact record, use the inventory that was deployed last.",
    }
    PowerCut "SDTD-HOST-11" {
        title: "Several hosts lost power at the same time",
        cause: "They went down without stopping their instances. Writes that were only in their memory are lost, on all copies. `sdtd status` says so for a day.",
        remedy: "Send the last writes again if you need them. Next time, switch off with `sdtd stop --poweroff`, or use the settings in docs/concepts/data-loss.md.",
    }

    MemoryTooSmall "SDTD-CHECK-01" {
        title: "A host has too little memory",
        cause: "The heaps of all instances on the host, and what processes need besides, exceed the memory that may be used. Or the host has less than its `memory:` says.",
        remedy: "Write a smaller `heap:`, place a service on fewer hosts, or use a larger host. Correct a `memory:` that is too large.",
    }
    DiskTooFull "SDTD-CHECK-02" {
        title: "A disk has too little free space",
        cause: "Services that run out of disk space stop, and may damage their data.",
        remedy: "Make room, keep data for a shorter time, or put `data:` on a larger disk.",
    }
    PortTaken "SDTD-CHECK-03" {
        title: "A port is taken",
        cause: "Another program on the host listens on a port that an instance needs.",
        remedy: "Stop that program, or give the service another port below `ports:`.",
    }
    ClockSkewed "SDTD-CHECK-04" {
        title: "The clock of a host is wrong",
        cause: "A host does not take its time from the network. Time-outs and expiry dates are wrong then.",
        remedy: "Run `timedatectl set-ntp true` on the host.",
    }
    NameNotResolved "SDTD-CHECK-05" {
        title: "The address behind a host's name is not known",
        cause: "Each host keeps the last known addresses of the others. A lookup of a name has no answer, or a host keeps an address that is outdated.",
        remedy: "Run `sdtd deploy`. If no host finds the name, install avahi-daemon and libnss-mdns for names that end in `.local`, correct your DNS, or write the IP address in the inventory.",
    }
    ServiceManagerMissing "SDTD-CHECK-06" {
        title: "A host has no systemd",
        cause: "sdtd runs services under systemd on hosts that it reaches over SSH.",
        remedy: "Use a system with systemd, such as Debian, Ubuntu or Raspberry Pi OS.",
    }
    SwappinessHigh "SDTD-CHECK-07" {
        title: "A host swaps out memory too early",
        cause: "`vm.swappiness` is high, so that Java processes pause while their memory is read back from disk.",
        remedy: "Set `vm.swappiness=1`; `sdtd check --apply` does it.",
    }
    HostIdentityCopied "SDTD-CHECK-08" {
        title: "Two hosts have the same identity",
        cause: "They share a host name or a machine id, most often because one disk is a copy of the other.",
        remedy: "Give each its own host name, or empty `/etc/machine-id` and reboot.",
    }
    ConnectionBlocked "SDTD-CHECK-09" {
        title: "Hosts can't connect to each other",
        cause: "A firewall blocks a port that the services need, or the connections could not be tested.",
        remedy: "Allow the TCP ports that the message names between the hosts of the cluster.",
    }
    MarkedBlockDamaged "SDTD-CHECK-10" {
        title: "sdtd's lines in a file have lost a mark",
        cause: "sdtd writes its lines into shared files between two marks, and one of them was removed.",
        remedy: "Put the missing mark back, or delete the other one together with sdtd's lines.",
    }
    OutsideAccess "SDTD-CHECK-11" {
        title: "A service is open to clients outside the cluster's network",
        cause: "`outside` addresses make a service reachable from other networks: maybe for more clients than you want, or only on some of its hosts.",
        remedy: "Name the clients under `firewall.allow`, and give all hosts of the service an `outside` address, or none.",
    }
    PrivateAddressKept "SDTD-CHECK-12" {
        title: "Instances keep IP addresses that a router may change",
        cause: "The members of a role store each other's addresses in their data, and these are private IP addresses.",
        remedy: "Use names that all hosts know, or make the addresses fixed leases in the router.",
    }
    OperatorNotAllowed "SDTD-CHECK-13" {
        title: "The firewall does not admit your machine",
        cause: "The hosts see your SSH connection come from an address that is not your machine's own, as behind NAT, in WSL, or through a jump host. Admitting that address would admit all who share it. sdtd works all the same.",
        remedy: "Use `sdtd connect`, or add the address to `firewall.allow` if it is yours alone.",
    }
    WifiPowerSaving "SDTD-CHECK-14" {
        title: "A host's Wi-Fi saves power",
        cause: "The Wi-Fi adapter sleeps between packets. The host then responds late, and misses requests for its `.local` name.",
        remedy: "Use a cable, or turn power saving off with the file that the message names, and reboot the host.",
    }
    JournalInMemory "SDTD-CHECK-15" {
        title: "A host loses its logs at each reboot",
        cause: "systemd's journal is only in memory, as Raspberry Pi OS sets it. Apps and some services log there, and so does the kernel.",
        remedy: "Set `Storage=persistent` with the file that the message names, and reboot the host.",
    }
    PythonUnsupported "SDTD-CHECK-16" {
        title: "A service does not support a host's Python",
        cause: "The service's libraries are locked for certain versions of Python, and the host's release of Linux has another.",
        remedy: "Run the service on hosts with Debian 12 or 13, or with Raspberry Pi OS.",
    }
    FloatingAddressUnusable "SDTD-CHECK-17" {
        title: "The floating address can't be used",
        cause: "The address is not valid, belongs to a host or to another machine, or is not in the hosts' network.",
        remedy: "Choose a free address of the hosts' network, outside the range that your router hands out.",
    }

    HostTaken "SDTD-OWNER-01" {
        title: "A host belongs to another cluster",
        cause: "sdtd has deployed another cluster on the host, and both would use the same places.",
        remedy: "If you mean the other cluster, name its inventory with `-i FILE`. Otherwise use another host, destroy the other cluster, or give this one a `prefix:`.",
    }
    ForeignThingFound "SDTD-OWNER-02" {
        title: "Something that sdtd did not create is in the way",
        cause: "A file, folder, user or unit that the plan needs exists already, and is not in sdtd's ledger. It is never overwritten or deleted.",
        remedy: "Move it away, or choose another place in the inventory.",
    }
    NothingDeployed "SDTD-OWNER-03" {
        title: "The cluster is not deployed on these hosts",
        cause: "The hosts have no record of this cluster, or of the service that the command needs. Whatever runs there belongs to somebody else.",
        remedy: "Check whether this is the right inventory, and whether you have deployed it.",
    }
    NoMajority "SDTD-OWNER-04" {
        title: "No majority of the hosts confirms the cluster's state",
        cause: "Each host keeps a copy of the cluster's state, and sdtd believes what most of them say. Here the copies differ without a majority, or most hosts are new and have none.",
        remedy: "Switch on the hosts that are off. If the copies still differ, empty the wrong file that the message names, and run `sdtd deploy`. A cluster that grows needs nothing.",
    }

    LockHeld "SDTD-LOCK-01" {
        title: "Another run holds the cluster's lock",
        cause: "Only one run at a time may change a cluster. Another one is at work, or died before it released the lock.",
        remedy: "Wait for it with `--lock-wait SECONDS`. If that run is dead, remove its lock with `sdtd unlock`.",
    }
    LockLost "SDTD-LOCK-02" {
        title: "The run lost the cluster's lock",
        cause: "This run could not renew its lock in time and another one took it, or somebody ran `sdtd unlock`.",
        remedy: "See what the other run does (`sdtd status`), then run the same command again.",
    }

    PlanOutdated "SDTD-PLAN-01" {
        title: "Something changed after the plan was made",
        cause: "A host, the inventory or a topic is no longer as it was when the plan was shown. Nothing is changed on a wrong basis.",
        remedy: "Run the same command again: it makes a new plan.",
    }
    SavedPlanUnusable "SDTD-PLAN-02" {
        title: "The saved plan can't be used",
        cause: "The file can't be read, or another version of sdtd wrote it.",
        remedy: "Make it again with `sdtd plan --out FILE`.",
    }
    PlanNotStable "SDTD-PLAN-03" {
        title: "The cluster does not stay as it was deployed",
        cause: "Right after the deployment, a second plan found changes to make: something else changes what sdtd writes.",
        remedy: "`sdtd plan` shows the differences. Find out which program makes them.",
    }
    OneChangeAtATime "SDTD-PLAN-04" {
        title: "Two changes must be made one after the other",
        cause: "The inventory changes the members of a role together with something else, such as a version. Both at once would not be safe.",
        remedy: "Undo one of the changes in the inventory, deploy, and make it in a second run.",
    }
    AllHostsNeeded "SDTD-PLAN-05" {
        title: "The change needs a host that is unreachable",
        cause: "All hosts must take part in this change, since those that miss it could be cut off from the others.",
        remedy: "Bring the host back first. If it is dead, restore it with `sdtd replace`, and make the change afterwards.",
    }
    FixedSettingChanged "SDTD-PLAN-06" {
        title: "A setting can't change after the first deployment",
        cause: "The data on the hosts depend on the value that the setting had.",
        remedy: "Write the old value again. `sdtd migrate --help` describes settings that can change in several steps.",
    }
    MemberAddressChanged "SDTD-PLAN-07" {
        title: "The address of a member can't change now",
        cause: "The members of this role store each other's addresses and ports. sdtd follows a new address only once the host no longer has its old one.",
        remedy: "Write the old address and port into the inventory again.",
    }
    MembersNotChangeable "SDTD-PLAN-08" {
        title: "The members of a role can't change like this",
        cause: "The role does not support it on a running cluster, or has used up its instance numbers.",
        remedy: "Write the hosts or the number as they were.",
    }
    RemovedWhileRunning "SDTD-PLAN-09" {
        title: "The inventory no longer names something that can't be removed now",
        cause: "The instances of a host can't leave the running cluster, a migration still needs a service, or data would be lost that nobody named.",
        remedy: "Put it back, or do what the message says. `sdtd replace` replaces a dead host by another one.",
    }
    PlacementConflict "SDTD-PLAN-10" {
        title: "Roles must share a host",
        cause: "The settings of a service only work if certain roles run on the same host.",
        remedy: "Place the roles together, or change the setting that the message names.",
    }
    HostRenamed "SDTD-PLAN-11" {
        title: "A host has a new name",
        cause: "The host's own record has another name than the inventory. Its instances keep their data and numbers.",
        remedy: "You don't need to do anything.",
    }
    HostMixedUp "SDTD-PLAN-12" {
        title: "A host is another one than the inventory says",
        cause: "By its own record the host is one that the inventory lists elsewhere: addresses were mixed up, or a disk was copied.",
        remedy: "Correct the addresses. On a copied disk, remove `/var/lib/sdtd` and the copied data first.",
    }
    HostRemoved "SDTD-PLAN-13" {
        title: "A host is no longer in the inventory",
        cause: "The cluster still has something on a host that was removed from the inventory, or the host can't be reached to find out.",
        remedy: "`sdtd deploy` cleans the host once it can be reached. `sdtd deploy --forget HOST` gives up a replaced host that is gone for good.",
    }
    RolesShareHost "SDTD-PLAN-14" {
        title: "Two roles must not share a host",
        cause: "The service keeps these roles apart (`never_with`), and the inventory names the same host for both, or has too few hosts.",
        remedy: "Name other hosts for one of the roles, add a host, or write fewer members.",
    }
    SecretMissing "SDTD-PLAN-15" {
        title: "No host has a secret of a service",
        cause: "The service is not deployed yet, or the hosts have lost `/var/lib/sdtd/CLUSTER/secrets.json`.",
        remedy: "Deploy the service. If it is deployed, copy the value from its configuration files into the inventory. After a typo in it, delete that file on all hosts and deploy again.",
    }
    ServiceRemoved "SDTD-PLAN-16" {
        title: "Hosts have a service, or its data, that has left the inventory",
        cause: "A deploy removes such a service, but keeps its data with its hosts, numbers, version and fixed settings.",
        remedy: "Put the service back to use the data again, or delete them with `sdtd deploy --delete-data SERVICE`.",
    }
    DataWouldBeDeleted "SDTD-PLAN-17" {
        title: "The change would delete data that no other instance has",
        cause: "An app or a service leaves a host on which it keeps data of its own, such as the files in `$APP_DATA`.",
        remedy: "Back them up if you need them, and add `--delete-data NAME` to `sdtd deploy`. `--yes` alone does not delete them.",
    }
    NotHighlyAvailable "SDTD-PLAN-18" {
        title: "A service is not highly available",
        cause: "It has a single instance, or keeps its state on the disk of one host. That is enough to learn and to develop.",
        remedy: "Nothing is needed. The message says what a failure of that host means, and whether the service can grow later.",
    }
    MembersNeedService "SDTD-PLAN-19" {
        title: "The members of a role can't change without another service",
        cause: "A single instance runs by itself. To hand its work or its data to another one, both need a service that coordinates them.",
        remedy: "Have that service in the inventory while members join or leave. With one member left, a further deploy can remove it.",
    }
    ChangeAffectsData "SDTD-PLAN-20" {
        title: "A changed setting deletes data, or keeps new data out",
        cause: "A shorter retention applies to the data that a service has already, and a stored field keeps its type.",
        remedy: "Make a backup first if you need those data, or undo the change in the inventory.",
    }
    InventoryOutdated "SDTD-PLAN-21" {
        title: "This copy of the inventory has not seen the last deploy",
        cause: "Somebody has deployed from another copy, and this one differs from it. If it still has the values that were replaced, its plan would undo that work, and `--yes` does not apply it.",
        remedy: "Get the newer inventory, as with `git pull`. To undo that deploy on purpose, run the command at a terminal without `--yes`; or get the newer inventory, run `sdtd plan`, and then edit it.",
    }

    DataMissing "SDTD-DATA-01" {
        title: "The data of an instance are missing",
        cause: "The instance had data in a folder, and the folder is empty now: a disk is not mounted or was replaced, or the data can't move to the folder that `data:` names. The instance is not started without them.",
        remedy: "Mount the disk or correct `data:`. If the data are lost, `sdtd deploy --reinitialize INSTANCE` starts the instance empty, and it copies them from the others.",
    }
    DataNotRecoverable "SDTD-DATA-02" {
        title: "The other instances do not have all the data",
        cause: "An instance would start empty, and the others could not give it everything that it had.",
        remedy: "Bring back a host or a disk that has the data. If they are lost for good, `--accept-loss NAME` gives up the partitions, tables or files that had no other replica, and `sdtd topics elect TOPIC --unclean` continues from a replica that is behind.",
    }

    ReplacedHostAlive "SDTD-REPLACE-01" {
        title: "The host to replace still runs",
        cause: "The host, or something on it, still answers. Two instances with the same number would damage data.",
        remedy: "Stop the host for good first, or keep it.",
    }
    ReplacementUnreachable "SDTD-REPLACE-02" {
        title: "The new host can't be reached",
        cause: "The host that should take over the instances does not answer.",
        remedy: "Set it up so that `ssh` reaches it, and run the same command again.",
    }
    ReplacementOccupied "SDTD-REPLACE-03" {
        title: "The new host has such an instance already",
        cause: "A host has at most one member of this role, so it can't take over another one.",
        remedy: "Name a host without an instance of this role.",
    }
    NothingToReplace "SDTD-REPLACE-04" {
        title: "The host has nothing that could be taken over",
        cause: "No record says that the cluster has instances on this host, or another host has replaced it already.",
        remedy: "Change `hosts:` in the inventory, and run `sdtd deploy`.",
    }
    ReplacedHostReturned "SDTD-REPLACE-05" {
        title: "A replaced host is back with its old instances",
        cause: "Another host has taken over its instances, and the old ones are still on its disk. They must not start.",
        remedy: "Remove the host from `hosts:` and run `sdtd deploy`: it cleans the host, which can be added again afterwards.",
    }

    VersionChangeRefused "SDTD-VERSION-01" {
        title: "A service can't change to this version",
        cause: "Upstream does not support the step between the two versions, or an earlier change of version is not finalized.",
        remedy: "Go through the versions that the message names, or finalize first with `sdtd upgrade SERVICE --finalize`.",
    }
    VersionNotFinalized "SDTD-VERSION-02" {
        title: "A new version is not finalized",
        cause: "The service runs the new version, and keeps the data formats of the old one, so that it can still go back.",
        remedy: "Run `sdtd upgrade SERVICE --finalize` once the cluster is healthy; `sdtd upgrade SERVICE OLD-VERSION` goes back.",
    }
    FinalizeRefused "SDTD-VERSION-03" {
        title: "The change can't be finalized yet",
        cause: "Not all instances run the new version, or something else is still to be deployed.",
        remedy: "Run `sdtd deploy` until nothing is left to do, then finalize.",
    }
    FinalizeIsPermanent "SDTD-VERSION-04" {
        title: "Finalizing can't be undone",
        cause: "After this run the service can't go back to the earlier version or setting.",
        remedy: "Watch the cluster under its usual load before you finalize.",
    }
    VersionChanged "SDTD-VERSION-05" {
        title: "The plan changes a version",
        cause: "The inventory names another version than the one that runs.",
        remedy: "Write the old `version:` in the inventory to keep it.",
    }
    VersionEndOfLife "SDTD-VERSION-06" {
        title: "A version is at its end of life",
        cause: "Upstream no longer fixes this version, not even its vulnerabilities. sdtd still deploys it.",
        remedy: "Keep the cluster in a network that you trust, or upgrade: `sdtd status` names the newer versions, if sdtd has any.",
    }
    VersionUntested "SDTD-VERSION-07" {
        title: "A version is not tested",
        cause: "The catalog has other patches of this line, and sdtd treats this one like them. It has no lock file and no checksum for it, so the package is upstream's download or your own file.",
        remedy: "Nothing, if you need this patch. Otherwise run `sdtd upgrade SERVICE VERSION` with the tested one.",
    }

    MigrationRefused "SDTD-MIGRATION-01" {
        title: "A setting can't be migrated now",
        cause: "The service's version, its placement or another setting does not allow the next step of the migration.",
        remedy: "Do what the message says, or write the old value again.",
    }
    MigrationUnfinished "SDTD-MIGRATION-02" {
        title: "A migration is not finished",
        cause: "The setting has an intermediate value: the migration was interrupted, or is not finalized.",
        remedy: "`sdtd migrate NAME` continues, `--finalize` ends it for good, `--undo` goes back.",
    }
    MigrationMayStall "SDTD-MIGRATION-03" {
        title: "A migration can stall",
        cause: "The service has a known fault, by which a member can stop working properly during the migration. The run then waits in vain.",
        remedy: "Nothing, as long as the run makes progress. Otherwise do what the message says.",
    }

    NoPreviousState "SDTD-ROLLBACK-01" {
        title: "There is no earlier state to return to",
        cause: "Nothing was changed since the first deployment, or the hosts no longer know what was there before.",
        remedy: "Change the inventory, and run `sdtd deploy`.",
    }
    RollbackRefused "SDTD-ROLLBACK-02" {
        title: "The earlier state can't be restored",
        cause: "The last change added data folders, changed a version or was finalized, so that the old files do not match the data.",
        remedy: "Change the inventory instead, and run `sdtd deploy`.",
    }

    PackageNotFound "SDTD-PACKAGE-01" {
        title: "A package is not available",
        cause: "None of the places that were tried has the package, or several files of your own match. The message lists them.",
        remedy: "Name a folder with the file with `--packages DIR`, or the file itself in the inventory as `package:`.",
    }
    ChecksumMismatch "SDTD-PACKAGE-02" {
        title: "A package has the wrong checksum",
        cause: "The file is damaged, or is not the one that was published. It is not used.",
        remedy: "Fetch the file again from its original place.",
    }
    WrongArchitecture "SDTD-PACKAGE-03" {
        title: "A package does not fit a host's processor",
        cause: "A program or library in it was built for another kind of processor (architecture), or for smaller memory pages than the host's kernel uses. A Raspberry Pi 5 has pages of 16 KiB.",
        remedy: "Use a package or a version that fits the hosts. A Raspberry Pi 5 gets pages of 4 KiB with `kernel=kernel8.img` in `/boot/firmware/config.txt`.",
    }
    PackageDamaged "SDTD-PACKAGE-04" {
        title: "A package file or bundle can't be read",
        cause: "The file is cut short, or has another format than expected.",
        remedy: "Copy or fetch it again. `sdtd bundle` makes a new bundle.",
    }
    DownloadFailed "SDTD-PACKAGE-05" {
        title: "A download failed",
        cause: "The server can't be reached or refused the request, or downloads are turned off for this run.",
        remedy: "Check the network and the proxy settings, or bring the packages with `sdtd bundle` and `--packages`.",
    }
    PackageDiffers "SDTD-PACKAGE-06" {
        title: "A host gets another package than the others have",
        cause: "The version is the same, but this machine can't get the very package that the cluster was deployed with. The other hosts keep theirs.",
        remedy: "Nothing, as a rule. For the same files everywhere, run the command on the machine that deployed the cluster, or bring a bundle from there.",
    }

    StepFailed "SDTD-RUN-01" {
        title: "A step failed on a host",
        cause: "A command that changes the host ended with an error. The message has its last lines.",
        remedy: "Correct the cause, then run the same command again: it continues from there.",
    }
    InstanceDied "SDTD-RUN-02" {
        title: "An instance ends right after its start",
        cause: "The process of the instance stops again and again. Its log has the reason.",
        remedy: "Read the log lines in the message, correct the cause, and run the same command again.",
    }
    InstanceNotReady "SDTD-RUN-03" {
        title: "An instance is not ready in time",
        cause: "The instance runs, and does not yet do what its readiness checks ask for.",
        remedy: "Read its log. On slow hosts, `--patience 3` waits three times as long.",
    }
    Interrupted "SDTD-RUN-04" {
        title: "The run was interrupted",
        cause: "Somebody pressed Ctrl-C, or the run lost its lock. Steps that had begun were finished.",
        remedy: "Run the same command again: it continues from there.",
    }

    MajorityAtRisk "SDTD-QUORUM-01" {
        title: "Too many members would be down at once",
        cause: "`--max-unavailable` would leave the role without a majority, and so without service.",
        remedy: "Give a smaller number, or leave the option out: members are restarted one at a time then.",
    }
    GateClosed "SDTD-QUORUM-02" {
        title: "An instance was not stopped, since the others are not healthy",
        cause: "Before an instance is stopped, the others must be able to do without it. That did not become true in time, or can't while a host is off.",
        remedy: "Repair what the message names (`sdtd status` shows the cluster), then run the same command again. While a host is off, `sdtd restart --accept-unavailable` goes ahead, and clients wait meanwhile.",
    }
    VotersDisconnected "SDTD-QUORUM-03" {
        title: "The voters of a quorum look for each other at old addresses",
        cause: "The addresses of most members changed at once, so that they can't agree on the new ones.",
        remedy: "Give the hosts their old addresses once more, as the message describes, and run the same command again.",
    }
    VotersFixed "SDTD-QUORUM-04" {
        title: "The voters of a quorum can't change",
        cause: "The quorum was created with a fixed list of voters.",
        remedy: "Write the number of members as it was. The message says which version can change it.",
    }

    ServiceInterrupted "SDTD-OUTAGE-01" {
        title: "Clients have to wait during the change",
        cause: "Some data have their only replica on an instance that restarts, or the service has no other member to take over.",
        remedy: "Add replicas first, or choose a quiet moment. Nothing is lost.",
    }
    OutageUnknown "SDTD-OUTAGE-02" {
        title: "The effect of restarts is not known",
        cause: "The service did not answer which data would be unavailable.",
        remedy: "Check the service with `sdtd status` first.",
    }

    VerificationFailed "SDTD-VERIFY-01" {
        title: "The cluster does not do what it should",
        cause: "A check of a running instance failed, such as a port, a quorum or a message that is written and read.",
        remedy: "`sdtd status` and `sdtd logs` show more. `sdtd verify` repeats the checks.",
    }
    VerificationPending "SDTD-VERIFY-02" {
        title: "The last change was not verified",
        cause: "An earlier run changed the cluster and ended before it had checked the result. This run does it now.",
        remedy: "You don't need to do anything.",
    }
    PackageNotVerified "SDTD-VERIFY-03" {
        title: "The files of a package were not checked",
        cause: "The original package is not on this machine, or the host did not answer.",
        remedy: "Run the command on the machine that deployed the cluster, or name the package with `--packages`.",
    }
    NotDeployed "SDTD-VERIFY-04" {
        title: "The cluster is not as the inventory describes it",
        cause: "A deploy was interrupted or has failed, a host was off during a deploy, the inventory has changed since, or someone has changed a setting by hand.",
        remedy: "`sdtd plan` shows what is left to do, and `sdtd deploy` does it.",
    }

    ServiceUnreachable "SDTD-SERVICE-01" {
        title: "A service does not answer",
        cause: "No instance of the service accepts connections, or an answer did not come in time.",
        remedy: "`sdtd status` shows which instances run; `sdtd start` starts the others.",
    }
    ServiceRefused "SDTD-SERVICE-02" {
        title: "A service refused a request",
        cause: "The service answered with an error. The message has its name and reason.",
        remedy: "Correct what the service complains about.",
    }
    ServiceWithoutLeader "SDTD-SERVICE-03" {
        title: "A service has no leader",
        cause: "Too few members run to elect a leader, or an election is under way.",
        remedy: "Start the missing members (`sdtd start`), and run the same command again.",
    }
    ServiceProtocolMismatch "SDTD-SERVICE-04" {
        title: "A service does not understand this version of sdtd",
        cause: "The service and sdtd have no version of a request in common, or another program listens on the port.",
        remedy: "Check the port, and use a version of the service that the catalog lists.",
    }
    ActionUnsupported "SDTD-SERVICE-05" {
        title: "This program has no support for the request",
        cause: "The service, or sdtd's driver for it, does not offer what the command needs.",
        remedy: "If the service is your own, check the driver actions in its `service.yaml`.",
    }
    ServiceTooSlow "SDTD-SERVICE-06" {
        title: "A service did not complete a change in time",
        cause: "The service accepted the change, but its members did not reach the expected state. The message says what is missing.",
        remedy: "`sdtd status` shows which instances are unhealthy. Run the same command again: it continues.",
    }

    UnknownTopic "SDTD-TOPIC-01" {
        title: "There is no such topic or partition",
        cause: "The service does not have it.",
        remedy: "`sdtd topics list` shows all topics.",
    }
    TopicExists "SDTD-TOPIC-02" {
        title: "The topic exists already",
        cause: "A topic with this name was created before.",
        remedy: "Change it with `sdtd topics alter`, or choose another name.",
    }
    TopicChangeRefused "SDTD-TOPIC-03" {
        title: "A topic can't change like this",
        cause: "The inventory asks for something that an existing topic can't do, such as fewer partitions.",
        remedy: "Correct `topics:` in the inventory.",
    }
    PartitionOffline "SDTD-TOPIC-04" {
        title: "A partition has no leader",
        cause: "All brokers with a replica that is in sync are down, so nothing can be read, written or copied.",
        remedy: "Start the brokers that have its replicas, or delete the topic if it is no longer needed.",
    }
    ElectionNotNeeded "SDTD-TOPIC-05" {
        title: "The partition needs no unclean election",
        cause: "The partition has a leader, or gets one in a moment without losing messages.",
        remedy: "You don't need to do anything; `sdtd topics describe` shows the leader.",
    }
    NoReplicaAlive "SDTD-TOPIC-06" {
        title: "No replica of a partition is alive",
        cause: "All brokers that have the partition are down, so there is nothing to continue from.",
        remedy: "Bring one of these brokers back, with its disk. If that is lost, `sdtd replace HOST --accept-loss TOPIC` starts the partition empty.",
    }
    FewReplicas "SDTD-TOPIC-07" {
        title: "Topics or other data have few replicas",
        cause: "There are more servers than before, and existing data keep their number of replicas.",
        remedy: "For topics, add replicas with `sdtd rebalance --replicas N`, or write the topics into the inventory. For other data, see the service's page.",
    }
    MinInSyncTooHigh "SDTD-TOPIC-08" {
        title: "A topic would have too few replicas for its writes",
        cause: "`min.insync.replicas` of the topic is higher than the number of replicas that it would keep.",
        remedy: "Lower `min.insync.replicas` first, or keep more replicas.",
    }
    PartitionUnavailable "SDTD-TOPIC-09" {
        title: "A partition can't be read or written",
        cause: "Its leader is dead or frozen, or too few of its replicas are in sync.",
        remedy: "`sdtd status` shows which brokers are down. A new leader takes over within about 20 seconds if a replica is in sync.",
    }
    MalformedMessage "SDTD-TOPIC-10" {
        title: "A line of input is not a message",
        cause: "It does not have the format that `sdtd produce` was given.",
        remedy: "Correct the line. Of a file, nothing was sent; of a pipe, the lines before it were, so send the rest. To send each line as it is, use `--raw`.",
    }
    TopicUnlisted "SDTD-TOPIC-11" {
        title: "A topic is no longer in the inventory",
        cause: "It was removed from `topics:`. A deploy never deletes a topic, so it keeps its messages and settings.",
        remedy: "If it is no longer needed, delete it with `sdtd topics delete`.",
    }
    UnknownGroup "SDTD-GROUP-01" {
        title: "There is no such consumer group",
        cause: "No consumer has joined it, or its offsets have expired.",
        remedy: "`sdtd groups list` shows all groups.",
    }
    GroupHasMembers "SDTD-GROUP-02" {
        title: "The consumer group has running members",
        cause: "They would overwrite new offsets with their own.",
        remedy: "Stop the members that the message names. One that was killed stays listed for up to 45 seconds.",
    }
    GroupBeyondEnd "SDTD-GROUP-03" {
        title: "The offset of a consumer group is beyond the end of a partition",
        cause: "The partition has lost messages that the group had read, as after a power cut of all hosts. New messages get the same offsets, and the group may skip them.",
        remedy: "Stop the group's members, and move its offset back with `sdtd groups reset`, to a time before the loss.",
    }
    BenchFillsDisk "SDTD-BENCH-01" {
        title: "The benchmark could fill a disk",
        cause: "A benchmark may use half of the free space on each host.",
        remedy: "Choose a lower `--rate` or a shorter `--for`.",
    }
    BenchLoadFailed "SDTD-BENCH-02" {
        title: "The load of a benchmark can't be generated",
        cause: "No host can run this build of sdtd and this machine can't connect to the brokers, or the brokers stopped answering.",
        remedy: "Run sdtd inside the cluster's network, or check the cluster with `sdtd status`.",
    }

    DashboardCannotListen "SDTD-WATCH-01" {
        title: "The dashboard can't listen on its address",
        cause: "Another program uses the port, or this machine does not have the address.",
        remedy: "Choose another one with `--listen`; port 0 takes any free port.",
    }
    DashboardNeedsPassword "SDTD-WATCH-02" {
        title: "The dashboard needs a password",
        cause: "Other machines could reach it, and it has no password of at least 12 characters.",
        remedy: "Set `DASHBOARD_PASSWORD` under `variables:` in the secrets file, or in the environment.",
    }
    AlertNotDelivered "SDTD-WATCH-03" {
        title: "An alert or a heartbeat was not delivered",
        cause: "The webhook or the heartbeat's address did not accept it, or the command failed or took too long.",
        remedy: "Try them with `sdtd watch --test`. If neither accepted it, the next check sends the alert again.",
    }

    JobDoesNotRun "SDTD-JOB-01" {
        title: "A job does not run",
        cause: "The engine refused the job, or it failed, or it had no checkpoint in time. The message says whether the previous version goes on.",
        remedy: "Read the engine's lines below the message, correct the job, and deploy again. If the saved state does not fit the new version, use `sdtd jobs start NAME --fresh`.",
    }
    JobAgentLost "SDTD-JOB-02" {
        title: "The jobs of a service can't be reached",
        cause: "The service's job agent did not start or did not answer: its host, or the storage of the jobs, is down.",
        remedy: "Check the cluster with `sdtd status`, and run the same command again: it continues where it ended.",
    }
    JobRequestFailed "SDTD-JOB-03" {
        title: "A request about a job failed",
        cause: "The engine has no leader at the moment, or it can't do what was asked, such as a savepoint.",
        remedy: "Read the engine's lines below the message. `sdtd jobs list` shows the state of the job.",
    }
    UnknownJob "SDTD-JOB-04" {
        title: "There is no such job",
        cause: "The inventory has no job of this name, or it was never deployed.",
        remedy: "`sdtd jobs list` shows all jobs.",
    }
    JobDoesNotFit "SDTD-JOB-05" {
        title: "The workers have no room for a job",
        cause: "A job needs more memory, cores or slots than the workers of its engine offer. It is only a warning if each job fits, but not all at once, since a job may end before the next one starts.",
        remedy: "Add workers, let each offer more, or let the job take less.",
    }

    ConnectorFailed "SDTD-CONNECTOR-01" {
        title: "A connector does not work",
        cause: "Its service refused its class or a setting, a task failed, or it can't reach the system that it reads or writes. The message says whether its earlier settings are back.",
        remedy: "Correct the connector in the inventory, and deploy again. One that only waits for another system goes on by itself; `sdtd status` shows it.",
    }

    StoreFailed "SDTD-BACKUP-01" {
        title: "A store could not be dumped, restored or counted",
        cause: "The service has no healthy instance, or its backup hook failed.",
        remedy: "Read the lines below the message. `sdtd status` shows what is down, and `sdtd deploy` installs missing hooks.",
    }
    BackupFolderFailed "SDTD-BACKUP-02" {
        title: "The folder of the backups can't be read or written",
        cause: "Its disk is full, a file is missing, the user lacks the permission, or its host was lost.",
        remedy: "Read the lines below the message, and correct the folder or choose another one.",
    }
    BackupNotFound "SDTD-BACKUP-03" {
        title: "There is no such backup",
        cause: "The folder is no backup, and has no complete one of a cluster with this name.",
        remedy: "`sdtd backup --list DIR` shows the backups. To restore one of another cluster, name its own folder.",
    }
    BackupDamaged "SDTD-BACKUP-04" {
        title: "A backup is damaged",
        cause: "A file differs from the size or checksum in the manifest, or the manifest can't be read.",
        remedy: "Restore another backup, or only the intact stores and topics with `--only`.",
    }
    StoreHasData "SDTD-BACKUP-05" {
        title: "A restore would replace data",
        cause: "A store is not empty. Apps and jobs write from the deploy on, and an interrupted restore leaves data too.",
        remedy: "Add `--replace` if these data may be lost. Otherwise back them up first.",
    }
    RestoredDataDiffer "SDTD-BACKUP-06" {
        title: "Restored data differ from the backup",
        cause: "The store has changed what it was given, or a program that sdtd does not know has written to it since.",
        remedy: "Stop that program and restore again with `--replace`. If the data are right, start the clients as the summary says.",
    }
    BackupIncomplete "SDTD-BACKUP-07" {
        title: "A backup or a restore leaves something out",
        cause: "A service has data but no backup hook, or a store could not save or restore something as it was.",
        remedy: "For a table that a restore has left out, remove the cause, and restore it with `--only`. `docs/reference/backups.md` lists what backups hold.",
    }
    RestoreUnfinished "SDTD-BACKUP-08" {
        title: "A restore was cut off while it replaced a store's data",
        cause: "sdtd was killed, or the store failed. The store may have only a part of the backup. What it had before was saved.",
        remedy: "Run the restore again, or restore the saved data; the message names both.",
    }
    StoreInUse "SDTD-BACKUP-09" {
        title: "Other programs use the topics of a restore",
        cause: "A consumer or producer that is not in the inventory runs. It would read half a topic, or write between its messages.",
        remedy: "Stop it, and run the restore again. A consumer that was killed stays listed for up to 45 seconds.",
    }
    BackupOverdue "SDTD-BACKUP-10" {
        title: "The hosts know of no recent backup",
        cause: "`sdtd watch` no longer runs, its backups fail or are incomplete, or hosts can't note them.",
        remedy: "Start `sdtd watch` with `--backup-to` again, and read its output. To end the schedule, run `sdtd watch --once --backup-every never`.",
    }
    RestoredDataExpire "SDTD-BACKUP-11" {
        title: "Restored messages would be deleted at once",
        cause: "Messages keep their timestamps, and some in the backup are older than their topic's retention.",
        remedy: "Raise the topic's `retention.ms` under `topics:` in the inventory, or name the topic with `--accept-loss`.",
    }

    SecurityChangeRefused "SDTD-SECURITY-01" {
        title: "Security can't change now",
        cause: "A change of the security phase or the certificate authority needs all hosts, and no other change of members at the same time.",
        remedy: "Do what the message says, then run the same command again.",
    }
    SecurityUnfinished "SDTD-SECURITY-02" {
        title: "A change of security is not finished",
        cause: "It was interrupted, or it waits until you say that your programs are ready.",
        remedy: "`sdtd security` shows the state and the next command.",
    }
    PortsStayOpen "SDTD-SECURITY-03" {
        title: "A service can be used without a login",
        cause: "It has no login, `security: on` is not set, or another service needs it open.",
        remedy: "Keep the firewall on, and name only machines that you trust under `firewall.allow` (docs/guides/firewall.md).",
    }
    SecretsUnusable "SDTD-SECURITY-04" {
        title: "The secrets can't be read or saved",
        cause: "Their file is damaged, readable by others or tracked by git, or the command under `secrets:` failed.",
        remedy: "Do what the message says; docs/guides/secrets.md shows the format of the file.",
    }
    AuthorityKeyMissing "SDTD-SECURITY-05" {
        title: "The key of the certificate authority is missing",
        cause: "The secrets on this machine lack the key of the authority that the hosts trust, so sdtd can't prove who it is.",
        remedy: "Copy the secrets file from your backup. If it is lost: `sdtd stop`, then `sdtd security replace-ca`.",
    }
    CertificateExpires "SDTD-SECURITY-06" {
        title: "A certificate expires soon, or has expired",
        cause: "No deploy has run for most of the life of the certificates, or the files of a route's `certificate` were not renewed.",
        remedy: "Run `sdtd deploy`, for a route with new files. Stop instances with an expired certificate first, with `sdtd stop`.",
    }
    ClientRefused "SDTD-SECURITY-07" {
        title: "A login or a request of a client is refused",
        cause: "Its password is wrong, it does not trust the certificate authority, or `users:` does not allow what it tries.",
        remedy: "Compare its settings with `sdtd users show NAME`, and its permissions with `sdtd users list`.",
    }
    UnknownLogin "SDTD-SECURITY-08" {
        title: "A login is not in the inventory",
        cause: "`users:` does not list it. Deploys never delete logins.",
        remedy: "Add it to `users:`, or delete it with `sdtd users delete NAME`.",
    }
    PlaintextClients "SDTD-SECURITY-09" {
        title: "Clients still connect in plaintext",
        cause: "They use a port that the phase `closed` no longer has.",
        remedy: "Give them the settings of `sdtd users show NAME` before `sdtd security on --finalize`.",
    }
    SecretsNeedBackup "SDTD-SECURITY-10" {
        title: "The secrets have a new key that needs a backup",
        cause: "The key of the certificate authority is on no host. Replacing a lost one stops the whole cluster for a moment.",
        remedy: "Copy the secrets file to a safe place, such as a password manager.",
    }
    ForeignCertificate "SDTD-SECURITY-11" {
        title: "An instance has a certificate of another authority",
        cause: "Its file was replaced or damaged, or comes from an old disk. Other instances refuse it.",
        remedy: "Stop the instance, delete the file that the message names, and run `sdtd deploy`.",
    }
    ClientsCutOff "SDTD-SECURITY-12" {
        title: "The new firewall refuses other machines",
        cause: "A running cluster gets its firewall. Machines other than its hosts and yours then no longer reach its services.",
        remedy: "Name them under `firewall.allow`, or write `firewall: on` to refuse them.",
    }
    TooFewMembersForReplicas "SDTD-MOVE-01" {
        title: "Too few members would remain for the replicas",
        cause: "Each piece of data has replicas on several members, hosts or racks, and fewer of these would stay.",
        remedy: "Keep more members, or lower the number of replicas first.",
    }
    NoRoomForReplicas "SDTD-MOVE-02" {
        title: "A disk has no room for the data to move there",
        cause: "The instance would get more data than its disk can take.",
        remedy: "Make room on the disk, or add another instance.",
    }
    ForeignMoves "SDTD-MOVE-03" {
        title: "Somebody else is moving replicas",
        cause: "The service is carrying out a reassignment that sdtd did not begin. Two at once would disturb each other.",
        remedy: "Wait until it is over, or cancel it with the tool that began it.",
    }
    MoveTooSlow "SDTD-MOVE-04" {
        title: "Data do not move fast enough",
        cause: "Clients write more than is copied at the same time, so that the move never ends.",
        remedy: "Raise the limit with `--throttle`, or write less until the move is done.",
    }
    MoveContinues "SDTD-MOVE-05" {
        title: "Data still move after the end of the run",
        cause: "The run was interrupted. The service continues the moves that had begun.",
        remedy: "Run the same command again to wait for the end; `sdtd rebalance --cancel` cancels the moves.",
    }

    DrillsNotAllowed "SDTD-DRILL-01" {
        title: "Drills are not allowed on this cluster",
        cause: "A drill breaks a cluster on purpose, so the inventory has to allow it.",
        remedy: "Write `drills: allowed` into the inventory of a cluster that may be broken.",
    }
    InvalidDrill "SDTD-DRILL-02" {
        title: "A drill does not exist or has mistakes",
        cause: "There is no drill with this name, or its file can't be used.",
        remedy: "`sdtd drill list` shows all drills. `docs/reference/drills.md` describes the format.",
    }
    NoDrillTarget "SDTD-DRILL-03" {
        title: "A drill finds nothing to break",
        cause: "The cluster has no instance of the kind that the drill needs, or too few of them.",
        remedy: "Choose another drill, or add members. `sdtd status` shows what there is.",
    }
    FaultFailed "SDTD-DRILL-04" {
        title: "A drill could not create its fault",
        cause: "The host refused, has another fault, or is of a kind where this fault is not possible.",
        remedy: "Read the reason in the message, and run the drill again on other hosts if necessary.",
    }
    DrillLeftover "SDTD-DRILL-05" {
        title: "A drill left something behind",
        cause: "A drill was interrupted, or could not clean up: a fault or a topic is still there.",
        remedy: "The next drill ends leftover faults first. `sdtd start` starts what does not run, and `sdtd topics delete` deletes the topic.",
    }
    DrillLoadFailed "SDTD-DRILL-06" {
        title: "The load of a drill failed",
        cause: "The program that writes and reads messages during a drill could not begin, or ended too early.",
        remedy: "Run the drill on a machine that reaches all brokers as clients do, while all brokers run.",
    }
    DrillFailed "SDTD-DRILL-07" {
        title: "The cluster did not pass a drill",
        cause: "The cluster lost messages, did not recover in time, or a command that was interrupted on purpose could not be continued.",
        remedy: "Read the drill's report, and look for the cause in the logs of the instances.",
    }
    ClusterNotHealthy "SDTD-DRILL-08" {
        title: "The cluster is not healthy before or after a drill",
        cause: "A drill begins and ends with a healthy cluster, and this one did not become healthy in time.",
        remedy: "`sdtd status` and `sdtd verify` show what is wrong.",
    }
}

impl ErrorCode {
    /// Returns the code's stable text, such as `SDTD-LOCK-01`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.explanation().text
    }

    /// Returns the code's area, such as `LOCK`.
    #[must_use]
    pub fn area(self) -> &'static str {
        self.as_str().split('-').nth(1).unwrap_or_default()
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Returns ` [SDTD-LOCK-01]` to append to a message, or an empty text if there is no code.
#[must_use]
pub fn code_suffix(code: ErrorCode) -> String {
    format!(" [{code}]")
}

/// The error for a text that is not an error code.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no error code `{0}`")]
pub struct UnknownErrorCode(pub String);

impl FromStr for ErrorCode {
    type Err = UnknownErrorCode;

    /// Parses a code such as `SDTD-LOCK-01`, in upper or lower case.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut codes = Self::ALL.iter();
        let code = codes.find(|code| code.as_str().eq_ignore_ascii_case(text));
        code.copied()
            .ok_or_else(|| UnknownErrorCode(text.to_owned()))
    }
}

impl Serialize for ErrorCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for ErrorCode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// The numbers of each area, of codes in use and of retired ones.
    fn numbers_by_area() -> BTreeMap<&'static str, Vec<usize>> {
        let mut numbers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let used = ErrorCode::ALL.iter().map(|code| code.as_str());
        for text in used.chain(RETIRED.iter().copied()) {
            let parts: Vec<&str> = text.split('-').collect();
            let ["SDTD", area, number] = parts[..] else {
                panic!("{text}: not of the form SDTD-AREA-01");
            };
            assert_eq!(number.len(), 2, "{text}");
            let number = number.parse().expect("a number");
            numbers.entry(area).or_default().push(number);
        }
        numbers
    }

    #[test]
    fn code_numbers_are_unique_and_contiguous() {
        let numbers = numbers_by_area();
        for (area, mut numbers) in numbers.clone() {
            numbers.sort_unstable();
            let expected: Vec<usize> = (1..=numbers.len()).collect();
            assert_eq!(numbers, expected, "{area}: removed codes go to RETIRED");
        }
        let mut areas: Vec<&str> = AREAS.iter().map(|(area, _)| *area).collect();
        areas.sort_unstable();
        assert_eq!(numbers.into_keys().collect::<Vec<_>>(), areas);
    }

    #[test]
    fn codes_are_parsed_case_insensitively() {
        for code in ErrorCode::ALL {
            assert_eq!(code.as_str().parse(), Ok(*code));
            assert_eq!(code.as_str().to_lowercase().parse(), Ok(*code));
        }
        assert!("SDTD-LOCK-99".parse::<ErrorCode>().is_err());
    }

    #[test]
    fn explanations_are_sentences() {
        for code in ErrorCode::ALL {
            let explanation = code.explanation();
            assert!(!explanation.title.ends_with('.'), "{code}: a title");
            for text in [explanation.cause, explanation.remedy] {
                assert!(text.ends_with('.'), "{code}: {text}");
            }
        }
    }
}
