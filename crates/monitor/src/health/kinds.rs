//! The kinds of findings: one table with all that any view knows of a kind.
//!
//! The order of the table matters: causes come before their symptoms. The thresholds follow
//! Strimzi's rules and those of the node exporter's mixin.

use serde::{Deserialize, Serialize};

use sdtd_model::error_code::ErrorCode;

use super::definition::{Effect, KindDefinition, Onset, Severity, Source, Text};

macro_rules! finding_kinds {
    ($($(#[doc = $condition:literal])+ $kind:ident: $definition:expr,)+) => {
        /// What a finding is about. The names are those of alerts, and are stored.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum FindingKind {
            $($(#[doc = $condition])+ $kind,)+
        }

        impl FindingKind {
            /// All kinds, causes before their symptoms.
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            /// Returns the kind's severity, texts and delays.
            #[must_use]
            pub fn definition(self) -> KindDefinition {
                match self {
                    $(Self::$kind => $definition,)+
                }
            }

            /// Returns the condition under which the kind is found, for the reference.
            #[must_use]
            pub fn condition(self) -> &'static str {
                match self {
                    $(Self::$kind => concat!($($condition),+).trim_ascii(),)+
                }
            }
        }
    };
}

const fn fault(code: ErrorCode, source: Source, delay_s: u64) -> KindDefinition {
    KindDefinition::new(Severity::Fault, code, source, Some(delay_s))
}

const fn warning(code: ErrorCode, source: Source, delay_s: u64) -> KindDefinition {
    KindDefinition::new(Severity::Warning, code, source, Some(delay_s))
}

const fn notice(code: ErrorCode) -> KindDefinition {
    KindDefinition::new(Severity::Notice, code, Source::State, None)
}

const READ_LOG: Text = Text::new(
    "Read its log with `sdtd logs --only {subject}`.",
    "Lisez son journal avec `sdtd logs --only {subject}`.",
);
const START_ALL: Text = Text::new(
    "Switch on the hosts that are off, and run `sdtd start`.",
    "Allumez les hôtes éteints, et lancez `sdtd start`.",
);
const SEE_STATUS: Text = Text::new("`sdtd status` says more.", "`sdtd status` en dit plus.");

finding_kinds! {
    /// The cluster, or an instance, job or connector of the inventory, does not exist on the hosts.
    NotDeployed: fault(ErrorCode::NothingDeployed, Source::State, 60)
        .says("{subject} is not deployed", "{subject} n'est pas déployé")
        .of_several("{subject} are not deployed")
        .advises("Run `sdtd deploy`.", "Lancez `sdtd deploy`."),
    /// A host belongs to another cluster.
    HostTaken: fault(ErrorCode::HostTaken, Source::State, 60)
        .says("Another cluster has taken hosts of this one", "Un autre cluster occupe des hôtes de celui-ci")
        .advises_with(SEE_STATUS),
    /// A host does not answer.
    HostDown: fault(ErrorCode::HostUnreachable, Source::Host, 60)
        .with_effect(Effect::Outage)
        .says("{subject} does not answer", "{subject} ne répond pas")
        .of_several("{subject} do not answer")
        .advises(
            "Check its power and network. If it is dead for good, give it a new card and run `sdtd replace {subject}`, or let another host take over with `sdtd replace {subject} --with HOST`.",
            "Vérifiez son alimentation et son réseau. S'il est perdu, donnez-lui une nouvelle carte et lancez `sdtd replace {subject}`, ou passez le relais à un autre hôte avec `sdtd replace {subject} --with HOST`.",
        )
        .or_else(Text::new(
            "Check the power of the hosts, and the network between them and this machine.",
            "Vérifiez l'alimentation des hôtes, et le réseau entre eux et cette machine.",
        )),
    /// A host answers, but refuses the login or sudo, or its record can't be read.
    HostRefuses: fault(ErrorCode::LoginRefused, Source::Host, 60)
        .with_effect(Effect::Outage)
        .says("{subject} refuses sdtd", "{subject} refuse sdtd")
        .of_several("{subject} refuse sdtd")
        .advises("`sdtd check` says what to do.", "`sdtd check` indique quoi faire."),
    /// systemd keeps starting an instance again.
    InstanceCrashing: fault(ErrorCode::InstanceDied, Source::Instance, 60)
        .with_effect(Effect::Outage)
        .says("{subject} keeps crashing", "{subject} plante sans cesse")
        .advises_with(READ_LOG),
    /// An instance has no process.
    InstanceDown: fault(ErrorCode::InstanceNotReady, Source::Instance, 60)
        .with_effect(Effect::Outage)
        .says("{subject} is down", "{subject} est arrêté")
        .of_several("{subject} are down")
        .advises(
            "Correct the cause if its log shows one, and run `sdtd start --only {subject}`.",
            "Corrigez la cause si son journal en montre une, et lancez `sdtd start --only {subject}`.",
        )
        .or_else(START_ALL),
    /// A signal has stopped a process of an instance.
    InstanceFrozen: fault(ErrorCode::InstanceNotReady, Source::Instance, 60)
        .with_effect(Effect::Outage)
        .says("{subject} is frozen", "{subject} est figé")
        .advises(
            "Send it the signal CONT, or run `sdtd restart --only {subject}`.",
            "Envoyez-lui le signal CONT, ou lancez `sdtd restart --only {subject}`.",
        ),
    /// An instance runs, but fails its health probes, or has stopped consuming its topic.
    InstanceUnhealthy: fault(ErrorCode::InstanceNotReady, Source::Instance, 60)
        .with_effect(Effect::Outage)
        .says("{subject} is not healthy", "{subject} va mal")
        .advises_with(READ_LOG),
    /// Half of the members of a quorum, or more, are down.
    QuorumLost: fault(ErrorCode::NoMajority, Source::Cluster, 60)
        .with_effect(Effect::Clients)
        .says(
            "{subject} has lost its majority (quorum), so its clients wait",
            "{subject} a perdu sa majorité (quorum) : ses clients attendent",
        )
        .advises_with(START_ALL),
    /// All instances of a role are down.
    RoleUnavailable: fault(ErrorCode::ServiceUnreachable, Source::Cluster, 60)
        .with_effect(Effect::Clients)
        .says("Clients can't use {subject}", "Les clients ne peuvent pas utiliser {subject}")
        .of_several("Clients can't use {subject}")
        .advises(
            "None of its instances works. Repair the cause that is named above.",
            "Aucune de ses instances ne fonctionne. Réparez la cause indiquée plus haut.",
        ),
    /// A service reports data that are lost, skipped, or can't be read at present.
    DataUnavailable: fault(ErrorCode::ClusterNotHealthy, Source::Instance, 60)
        .with_effect(Effect::Clients)
        .says("{subject} reports data that clients can't read", "{subject} signale des données illisibles pour les clients")
        .advises_with(READ_LOG),
    /// Partitions have no leader that answers, or too few replicas in sync for a write.
    PartitionsOffline: fault(ErrorCode::PartitionUnavailable, Source::Topics, 30)
        .with_effect(Effect::Clients)
        .with_onset(Onset::Settled)
        .says("{value} partition takes no writes", "Partitions sans écriture possible : {value}")
        .of_several("{value} partitions take no writes")
        .advises_with(START_ALL),
    /// A check of `sdtd verify` or of a drill has failed. Only these commands make such checks.
    CheckFailed: KindDefinition::new(Severity::Fault, ErrorCode::VerificationFailed, Source::State, None)
        .with_effect(Effect::Clients)
        .says("A check of {subject} has failed", "Une vérification de {subject} a échoué")
        .advises_with(READ_LOG),
    /// Partitions have a replica that is not in sync (they are under-replicated).
    ReplicasMissing: warning(ErrorCode::FewReplicas, Source::Topics, 300)
        .with_effect(Effect::Clients)
        .with_onset(Onset::Settled)
        .says("Partitions with a replica out of sync: {value}", "Partitions avec une réplique désynchronisée : {value}")
        .advises(
            "A replica catches up by itself once its broker runs. `sdtd topics describe NAME` shows which one is behind.",
            "Une réplique rattrape son retard dès que son broker tourne. `sdtd topics describe NAME` montre laquelle est en retard.",
        ),
    /// A connector has failed, keeps retrying, is paused, has stalled, or its topic does not exist.
    ConnectorDown: fault(ErrorCode::ConnectorFailed, Source::Connectors, 60)
        .says("Connector {subject} carries no data", "Le connecteur {subject} ne transporte aucune donnée")
        .advises(
            "One that is retrying goes on by itself. `sdtd deploy` restarts one that has failed.",
            "S'il réessaie, il reprendra de lui-même. `sdtd deploy` redémarre celui qui a échoué.",
        ),
    /// A connector has put bad messages into its dead-letter queue in the last ten minutes.
    ConnectorRejects: fault(ErrorCode::MalformedMessage, Source::Connectors, 0)
        .says("Connector {subject} rejects messages", "Le connecteur {subject} rejette des messages")
        .advises(
            "The other messages go on. The bad ones are kept in its dead-letter topic.",
            "Les autres messages passent. Les mauvais sont gardés dans son topic de rebut.",
        ),
    /// A job has stalled or failed, keeps restarting, or was stopped.
    JobDown: fault(ErrorCode::JobDoesNotRun, Source::Jobs, 120)
        .says("Job {subject} makes no progress", "Le job {subject} n'avance pas")
        .advises("`sdtd jobs logs {subject}` shows why.", "`sdtd jobs logs {subject}` montre pourquoi.")
        .or_else(Text::new(
            "It was stopped. `sdtd deploy` starts it again.",
            "Il a été arrêté. `sdtd deploy` le relance.",
        )),
    /// A consumer group's offset is beyond the end of a partition, which has lost messages.
    GroupBeyondEnd: fault(ErrorCode::GroupBeyondEnd, Source::Cluster, 0)
        .says(
            "Group {subject} is beyond the end of a partition, and may skip new messages",
            "Le groupe {subject} a dépassé la fin d'une partition, et peut sauter de nouveaux messages",
        )
        .advises(
            "`sdtd groups describe {subject}` shows how to move it back.",
            "`sdtd groups describe {subject}` montre comment le faire reculer.",
        ),
    /// A restore has begun to replace a store's data, and has not ended.
    RestoreUnfinished: fault(ErrorCode::RestoreUnfinished, Source::MostHosts, 0)
        .says("A restore of {subject} is unfinished", "Une restauration de {subject} est inachevée")
        .advises_with(SEE_STATUS),
    /// Files that sdtd has written are empty, truncated or full of zero bytes.
    FilesDamaged: fault(ErrorCode::FileDamaged, Source::State, 0)
        .says("{value} host has damaged files", "Hôtes avec des fichiers endommagés : {value}")
        .of_several("{value} hosts have damaged files")
        .advises("`sdtd deploy` writes them again.", "`sdtd deploy` les réécrit."),
    /// A deploy has stopped halfway or left out a host, or the last change from this machine has
    /// not passed its checks.
    ChangeUnfinished: fault(ErrorCode::NotDeployed, Source::State, 60)
        .says("The last change is not finished", "La dernière modification est inachevée")
        .advises("Run `sdtd deploy`: it continues.", "Lancez `sdtd deploy` : il la poursuit."),
    /// A host's root file system can't be written to.
    RootReadOnly: fault(ErrorCode::BoardUnhealthy, Source::Board, 0)
        .says("The root file system of {subject} is read-only", "Le système de fichiers racine de {subject} est en lecture seule")
        .advises(
            "Its card may be failing. Make a backup, and read `dmesg` there. With a new card, run `sdtd replace {subject}`.",
            "Sa carte est peut-être défaillante. Faites une sauvegarde, et lisez-y `dmesg`. Avec une nouvelle carte, lancez `sdtd replace {subject}`.",
        ),
    /// The kernel has counted errors of a disk or of its file system.
    DiskErrors: fault(ErrorCode::BoardUnhealthy, Source::Board, 0)
        .says("The disk of {subject} has errors: {value}", "Le disque de {subject} a des erreurs : {value}")
        .advises(
            "Make a backup, and read `dmesg` there. With a new card, run `sdtd replace {subject}`.",
            "Faites une sauvegarde, et lisez-y `dmesg`. Avec une nouvelle carte, lancez `sdtd replace {subject}`.",
        ),
    /// Most hosts were without power at the same time, within the last day.
    PowerCut: warning(ErrorCode::PowerCut, Source::Cluster, 0)
        .also_during_runs()
        .says("The power was cut on {subject}", "Le courant a été coupé sur {subject}")
        .advises(
            "Next time, switch off with `sdtd stop --poweroff`. `sdtd explain SDTD-HOST-11` says more.",
            "La prochaine fois, éteignez avec `sdtd stop --poweroff`. `sdtd explain SDTD-HOST-11` en dit plus.",
        ),
    /// A board has had an under-voltage since its boot.
    UnderVoltage: warning(ErrorCode::BoardUnhealthy, Source::Board, 0)
        .says("{subject} has had too little power", "{subject} a manqué de courant")
        .advises(
            "Under-voltage damages cards. Use a stronger power supply or a shorter cable, and reboot.",
            "Une sous-tension abîme les cartes. Prenez une alimentation plus forte ou un câble plus court, et redémarrez.",
        ),
    /// A host has 80 °C or more.
    HostHot: warning(ErrorCode::BoardUnhealthy, Source::Board, 60)
        .says("{subject} is too hot: {value} °C", "{subject} est trop chaud : {value} °C")
        .advises("Give it a heat sink, a fan or more air.", "Donnez-lui un dissipateur, un ventilateur ou plus d'air."),
    /// A board's firmware slows its processor down.
    HostThrottled: warning(ErrorCode::BoardUnhealthy, Source::Board, 60)
        .says("The processor of {subject} is throttled", "Le processeur de {subject} est bridé")
        .advises("Check its power supply and its cooling.", "Vérifiez son alimentation et son refroidissement."),
    /// Nothing has set a host's clock since its boot.
    ClockNotSynchronized: warning(ErrorCode::BoardUnhealthy, Source::Board, 900)
        .says("The clock of {subject} is not synchronized", "L'horloge de {subject} n'est pas synchronisée")
        .advises(
            "A board without a battery has the wrong time after each boot. Run `timedatectl set-ntp true` there, and let it reach a time server.",
            "Une carte sans pile n'est pas à l'heure après un démarrage. Lancez-y `timedatectl set-ntp true`, et laissez-la joindre un serveur de temps.",
        ),
    /// Since its host's boot, an SD card was written at a rate of 5 TB a year or more. An uptime of
    /// less than a day counts as a day.
    CardWear: warning(ErrorCode::BoardUnhealthy, Source::Board, 0)
        .says("The card of {subject} wears fast, at {value} TB a year", "La carte de {subject} s'use vite, à {value} To par an")
        .advises(
            "Write larger batches and fewer checkpoints, or move the data to an SSD: see docs/concepts/card-wear.md.",
            "Écrivez de plus gros lots et moins de checkpoints, ou mettez les données sur un SSD : voir docs/concepts/card-wear.md.",
        ),
    /// A data disk has less than 15 % and less than 10 GiB free; or less than 40 %, and it will be
    /// full within a day. Below 16 MiB it is a fault.
    DiskFilling: warning(ErrorCode::DiskTooFull, Source::Board, 60)
        .says("The data disk of {subject} is filling up: {value}% is free", "Le disque de données de {subject} se remplit : {value} % sont libres")
        .advises(
            "Keep messages for a shorter time with `sdtd topics alter`, or add hosts with `sdtd scale`.",
            "Gardez les messages moins longtemps avec `sdtd topics alter`, ou ajoutez des hôtes avec `sdtd scale`.",
        )
        .or_else(Text::new(
            "Delete data that you no longer need, or give the host a larger disk.",
            "Supprimez les données inutiles, ou donnez à l'hôte un disque plus grand.",
        )),
    /// A metric is above the limit in its service's descriptor, such as a latency or the number of
    /// missing blocks.
    MetricAboveLimit: warning(ErrorCode::ClusterNotHealthy, Source::Metrics, 60)
        .with_onset(Onset::Settled)
        .says("A metric of {subject} is above its limit", "Une métrique de {subject} dépasse sa limite")
        .advises_with(READ_LOG),
    /// A consumer group has not read what was written at the start of the delay, and its lag has
    /// grown; or it runs, and does not advance in a partition with unread messages.
    GroupFallsBehind: warning(ErrorCode::ClusterNotHealthy, Source::Cluster, 900)
        .with_onset(Onset::AfterDelay)
        .says("Group {subject} falls behind: its lag is {value}", "Le groupe {subject} prend du retard : {value} messages")
        .advises(
            "Start more consumers. `sdtd groups describe {subject}` shows the partitions.",
            "Lancez plus de consommateurs. `sdtd groups describe {subject}` montre les partitions.",
        ),
    /// A host's CPU is 85 % busy.
    HostOverloaded: warning(ErrorCode::ClusterNotHealthy, Source::Host, 300)
        .with_onset(Onset::AfterDelay)
        .says("The CPU of {subject} is {value}% busy", "Le processeur de {subject} est occupé à {value} %")
        .advises("`sdtd top` shows which instance uses it.", "`sdtd top` montre quelle instance l'utilise."),
    /// A deployed certificate expires within 21 days, or after half of a `certificate_life` below 42
    /// days. Once it has expired, it is a fault.
    CertificateExpiring: warning(ErrorCode::CertificateExpires, Source::Board, 0)
        .says("A certificate of {subject} needs to be renewed", "Un certificat de {subject} doit être renouvelé")
        .advises("Run `sdtd deploy`. `sdtd status` says more.", "Lancez `sdtd deploy`. `sdtd status` en dit plus.")
        .or_else(Text::new(
            "Renew the files that its `certificate` names, and run `sdtd deploy`.",
            "Renouvelez les fichiers que nomme son `certificate`, et lancez `sdtd deploy`.",
        )),
    /// The last complete backup is older than one and a half intervals of the schedule.
    BackupOverdue: fault(ErrorCode::BackupOverdue, Source::MostHosts, 0)
        .also_during_runs()
        .says("The backup is overdue", "La sauvegarde est en retard")
        .advises(
            "Check that `sdtd watch` runs, and read its output. `sdtd watch --once --backup-every never` ends the schedule.",
            "Vérifiez que `sdtd watch` tourne, et lisez sa sortie. `sdtd watch --once --backup-every never` met fin aux sauvegardes régulières.",
        ),
    /// The last scheduled backup from this machine has failed.
    BackupFailed: warning(ErrorCode::BackupIncomplete, Source::State, 0)
        .says("The last backup has failed", "La dernière sauvegarde a échoué")
        .advises(
            "Correct the cause, and make a backup with `sdtd backup`.",
            "Corrigez la cause, et faites une sauvegarde avec `sdtd backup`.",
        ),
    /// Your command after a scheduled backup has failed, or has not ended in time.
    BackupCommandFailed: warning(ErrorCode::LocalProgramFailed, Source::State, 0)
        .says("The command after the last backup has failed", "La commande après la dernière sauvegarde a échoué")
        .advises(
            "Correct the cause. `sdtd watch` runs the command again by itself.",
            "Corrigez la cause. `sdtd watch` relance la commande de lui-même.",
        ),
    /// This copy of the inventory would undo a deploy from another one. What only the newer copy has
    /// is not checked.
    InventoryOutdated: KindDefinition::new(Severity::Unknown, ErrorCode::InventoryOutdated, Source::State, Some(0))
        .says("Your inventory is older than the last deploy", "Votre inventaire est plus ancien que le dernier déploiement")
        .advises(
            "Get the newer inventory first, as with `git pull`.",
            "Récupérez d'abord l'inventaire récent, par exemple avec `git pull`.",
        ),
    /// Files, settings or topics differ from the inventory (configuration drift).
    ClusterDrifted: warning(ErrorCode::NotDeployed, Source::Comparison, 0)
        .says("The cluster differs from its inventory", "Le cluster diffère de son inventaire")
        .advises(
            "`sdtd plan` shows the differences, and `sdtd deploy` removes them.",
            "`sdtd plan` montre les différences, et `sdtd deploy` les supprime.",
        ),
    /// The comparison with the inventory has failed, or the inventory can no longer be opened.
    DriftUnknown: KindDefinition::new(Severity::Unknown, ErrorCode::NotDeployed, Source::Comparison, Some(0))
        .says("The cluster could not be compared with its inventory", "Le cluster n'a pas pu être comparé à son inventaire")
        .advises("`sdtd plan` shows why.", "`sdtd plan` montre pourquoi."),
    /// An answer is late or missing, and no outage explains that.
    NotChecked: KindDefinition::new(Severity::Unknown, ErrorCode::ClusterNotHealthy, Source::State, Some(300))
        .says("Not checked: {subject}", "Non vérifié : {subject}")
        .of_several("Not checked: {subject}")
        .advises(
            "If that lasts on a slow host, add `--patience 3`.",
            "Si cela dure sur un hôte lent, ajoutez `--patience 3`.",
        ),
    /// A dashboard on a host has neither the inventory nor root, so it can't compare files and
    /// settings, or run the probes that are scripts.
    OutOfReach: KindDefinition::new(Severity::Unknown, ErrorCode::ClusterNotHealthy, Source::State, None)
        .says(
            "No fault was found, but files and settings are not checked from here",
            "Aucune panne trouvée, mais les fichiers et les réglages ne sont pas vérifiés d'ici",
        )
        .advises("`sdtd status` on your machine checks everything.", "`sdtd status` sur votre machine vérifie tout."),
    /// A run of sdtd holds the cluster's lock. No step advises a deploy then.
    RunUnderWay: notice(ErrorCode::LockHeld)
        .says("{subject} is changing the cluster", "{subject} modifie le cluster")
        .advises("Wait until that run has ended.", "Attendez la fin de cette exécution."),
    /// An upgrade or a migration is not finalized, or addresses are not up to date.
    ChangeOpen: notice(ErrorCode::VersionNotFinalized)
        .says("A change waits for its next step", "Une modification attend son étape suivante")
        .advises_with(SEE_STATUS),
    /// Hosts or services have left the inventory, and something of them is left.
    Leftovers: notice(ErrorCode::HostRemoved)
        .says("Something is left that the inventory no longer has", "Il reste des éléments que l'inventaire n'a plus")
        .advises_with(SEE_STATUS),
    /// Security has a waiting step, a login differs, or clients use plaintext or were refused.
    SecurityNote: notice(ErrorCode::SecurityUnfinished)
        .says("Security needs attention", "La sécurité demande votre attention")
        .advises_with(SEE_STATUS),
    /// A version is untested, or at its end of life.
    VersionUnsupported: notice(ErrorCode::VersionEndOfLife)
        .says("A version is not supported", "Une version n'est pas prise en charge")
        .advises_with(SEE_STATUS),
}
